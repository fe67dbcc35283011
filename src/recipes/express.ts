import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Clerk } from '../client/index.ts';
import { deferred } from '../lib/index.ts';
import { CLERK, check } from './arguments.ts';
import { needsOnce, respondOnce } from './http-once.ts';
import { checkHttpOptions, type HttpOnceOptions, type HttpRequest } from './http-request.ts';
import type { HttpHeaders, HttpResponse } from './http-response.ts';
import { RECIPE_LIMITS } from './limits.ts';

/** Middleware for Express. Its type leaves the types of a route's parameters and body open. */
export type ExpressOnce = (
  request: IncomingMessage,
  response: ServerResponse,
  next: (error?: unknown) => void,
) => void;

/**
 * Middleware that gives requests with the same `Idempotency-Key` header the same response. Put it
 * after authentication and the body parser. Handlers get their transaction from `onceOf(request)`.
 * @throws KvError INVALID_ARGUMENT
 */
export function expressOnce<R extends HttpRequest = HttpRequest>(
  clerk: Clerk,
  options: HttpOnceOptions<R>,
): ExpressOnce {
  const what = 'expressOnce';
  check(`${what}: clerk`, clerk, CLERK);
  checkHttpOptions(what, options);
  return (message, response, next) => {
    const request = message as IncomingMessage & R;
    if (!needsOnce(request)) return next();
    let buffer: ResponseBuffer | null = null;
    const handle = (): Promise<HttpResponse> => {
      buffer = new ResponseBuffer(response);
      next();
      return buffer.ended;
    };
    const earlier = response.getHeaders();
    respondOnce<R>(clerk, { what, request, options, earlier, handle })
      // A late handler must end first: Express throws if it sets a header after the response.
      .finally(() => buffer?.release())
      .then((final) => send(response, final))
      .catch(next);
  };
}

function send(response: ServerResponse, { status, headers, body }: HttpResponse): void {
  for (const name of response.getHeaderNames()) {
    if (headers[name] === undefined) response.removeHeader(name);
  }
  setHeaders(response, headers);
  response.statusCode = status;
  // An error handler may have set another text after the handler responded.
  response.statusMessage = '';
  response.end(body);
}

function setHeaders(response: ServerResponse, headers: HttpHeaders): void {
  for (const [name, value] of Object.entries(headers)) {
    if (value !== undefined) response.setHeader(name, value);
  }
}

/** Collects a handler's output, so that no byte reaches the client before the commit. */
class ResponseBuffer {
  readonly #response: ServerResponse;
  readonly #original: Pick<ServerResponse, 'writeHead' | 'flushHeaders' | 'write' | 'end'>;
  readonly #ended = deferred<HttpResponse>();
  #chunks: Uint8Array[] = [];
  #bytes = 0;
  /** The status that the chunks belong to; null before the first one. */
  #status: number | null = null;

  constructor(response: ServerResponse) {
    this.#response = response;
    const { writeHead, flushHeaders, write, end } = response;
    this.#original = { writeHead, flushHeaders, write, end };
    Object.assign(response, {
      writeHead: this.#writeHead.bind(this),
      flushHeaders: () => {},
      write: this.#write.bind(this),
      end: this.#end.bind(this),
    });
  }

  /** The response as it was at the first `end`. */
  get ended(): Promise<HttpResponse> {
    return this.#ended.promise;
  }

  /** Waits for the handler's `end`, then restores the response's methods. */
  async release(): Promise<void> {
    await this.ended;
    Object.assign(this.#response, this.#original);
  }

  #writeHead(status: number, ...rest: unknown[]): ServerResponse {
    const response = this.#response;
    // Node refuses such a status too, but that would be after the commit.
    if (!(status >= 100 && status <= 999)) throw new RangeError(`${status} is no HTTP status`);
    response.statusCode = status;
    const headers = rest.find((each) => typeof each === 'object') ?? {};
    if (Array.isArray(headers)) {
      const list = Array.isArray(headers[0]) ? headers.flat() : headers;
      for (let at = 0; at < list.length; at += 2) response.removeHeader(list[at]);
      for (let at = 0; at < list.length; at += 2) response.appendHeader(list[at], list[at + 1]);
    } else setHeaders(response, headers as HttpHeaders);
    return response;
  }

  #write(chunk: unknown, ...rest: unknown[]): boolean {
    this.#collect(chunk, rest[0]);
    const callback = rest.at(-1);
    if (typeof callback === 'function') process.nextTick(callback);
    return true;
  }

  #end(...given: unknown[]): ServerResponse {
    const response = this.#response;
    if (typeof given.at(-1) === 'function') response.once('finish', given.pop() as () => void);
    this.#collect(given[0] ?? '', given[1]);
    const body = Buffer.concat(this.#chunks);
    this.#ended.resolve({ status: response.statusCode, headers: response.getHeaders(), body });
    return response;
  }

  #collect(chunk: unknown, encoding: unknown): void {
    const { statusCode } = this.#response;
    if (statusCode !== this.#status) {
      // Later middleware may have wrapped `writeHead` to add its headers.
      this.#response.writeHead(statusCode);
      // An error page replaces the output of a handler that failed halfway.
      this.#status = statusCode;
      this.#chunks = [];
      this.#bytes = 0;
    }
    if (this.#bytes > RECIPE_LIMITS.bodyBytesMax) return;
    const bytes =
      typeof chunk === 'string'
        ? Buffer.from(chunk, typeof encoding === 'string' ? (encoding as BufferEncoding) : 'utf8')
        : Buffer.from(chunk as Uint8Array);
    this.#chunks.push(bytes);
    this.#bytes += bytes.length;
  }
}
