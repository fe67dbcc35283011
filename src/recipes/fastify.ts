import type { Clerk } from '../client/index.ts';
import { deferred, isBytes } from '../lib/index.ts';
import { CLERK, check } from './arguments.ts';
import { needsOnce, respondOnce } from './http-once.ts';
import { checkHttpOptions, type HttpOnceOptions, type HttpRequest } from './http-request.ts';
import type { HttpHeaders, HttpResponse } from './http-response.ts';
import { RECIPE_LIMITS } from './limits.ts';

/** The methods of Fastify's reply that the hooks use. */
interface Reply {
  statusCode: number;
  getHeaders(): HttpHeaders;
  header(name: string, value: unknown): unknown;
  removeHeader(name: string): unknown;
  readonly raw: { removeHeader(name: string): void };
  send(...payload: never[]): unknown;
}

interface SendDone {
  (error: Error): void;
  (error: null, payload: unknown): void;
}

/** Two hooks that belong together. Pass them as a route's options, or add both with `addHook`. */
export interface FastifyOnce {
  readonly preHandler: (request: HttpRequest, reply: Reply, done: (error?: Error) => void) => void;
  readonly onSend: (request: HttpRequest, reply: Reply, payload: unknown, done: SendDone) => void;
}

/**
 * Hooks that give requests with the same `Idempotency-Key` header the same response. Put them after
 * authentication. Handlers get their transaction from `onceOf(request)`.
 * @throws KvError INVALID_ARGUMENT
 */
export function fastifyOnce<R extends HttpRequest = HttpRequest>(
  clerk: Clerk,
  options: HttpOnceOptions<R>,
): FastifyOnce {
  const what = 'fastifyOnce';
  check(`${what}: clerk`, clerk, CLERK);
  checkHttpOptions(what, options);
  /** Receivers of the `onSend` call, for requests whose response is not decided yet. */
  const pending = new WeakMap<object, (payload: unknown, done: SendDone) => void>();

  async function guard(request: R, reply: Reply, next: (error?: Error) => void): Promise<void> {
    // Only the first send counts. Fastify sends again if an async handler returns nothing.
    const sent = deferred<{ head: Head; payload: unknown; done: SendDone }>();
    pending.set(request, (payload, done) => sent.resolve({ head: headOf(reply), payload, done }));
    let isHandled = false;
    const handle = async (): Promise<HttpResponse> => {
      isHandled = true;
      next();
      const { head, payload } = await sent.promise;
      return await responseOf(head, payload);
    };
    try {
      const earlier = headOf(reply).headers;
      const final = await respondOnce(clerk, { what, request, options, earlier, handle });
      if (!isHandled) reply.send();
      const { done } = await sent.promise;
      pending.delete(request);
      setHead(reply, final);
      done(null, final.body);
    } catch (error) {
      const fail = isHandled ? (await sent.promise).done : next;
      pending.delete(request);
      fail(error as Error);
    }
  }

  return {
    preHandler(request, reply, done) {
      if (needsOnce(request)) guard(request as R, reply, done).catch(done);
      else done();
    },
    onSend(request, _reply, payload, done) {
      const receive = pending.get(request);
      if (receive === undefined) done(null, payload);
      else receive(payload, done);
    },
  };
}

type Head = Omit<HttpResponse, 'body'>;

function headOf(reply: Reply): Head {
  const copies = Object.entries(reply.getHeaders()).map(([name, value]) => [
    name,
    Array.isArray(value) ? [...value] : String(value),
  ]);
  return { status: reply.statusCode, headers: Object.fromEntries(copies) };
}

function setHead(reply: Reply, { status, headers }: Head): void {
  for (const name of Object.keys(reply.getHeaders())) {
    reply.removeHeader(name);
    reply.raw.removeHeader(name);
  }
  for (const [name, value] of Object.entries(headers)) reply.header(name, value);
  reply.statusCode = status;
}

/** A serialized payload is empty, text, bytes, a stream or a `Response`. */
async function responseOf(head: Head, payload: unknown): Promise<HttpResponse> {
  if (payload instanceof Response) {
    const cookies = [head.headers['set-cookie'] ?? [], payload.headers.getSetCookie()].flat();
    const headers = {
      ...head.headers,
      ...Object.fromEntries(payload.headers),
      ...(cookies.length > 0 && { 'set-cookie': cookies.map(String) }),
    };
    return await responseOf({ status: payload.status, headers }, payload.body);
  }
  const source = typeof payload === 'string' || isBytes(payload) ? [payload] : (payload ?? []);
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of source as AsyncIterable<string | Uint8Array>) {
    chunks.push(Buffer.from(chunk));
    bytes += Buffer.byteLength(chunk);
    if (bytes > RECIPE_LIMITS.bodyBytesMax) break;
  }
  return { ...head, body: Buffer.concat(chunks) };
}
