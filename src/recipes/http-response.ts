import { STATUS_CODES } from 'node:http';
import { KvError } from '../api/index.ts';
import { grouped } from './arguments.ts';
import { RECIPE_LIMITS } from './limits.ts';

/** Headers by their lower-case names. */
export type HttpHeaders = Readonly<Record<string, string | number | string[] | undefined>>;

/** A complete response that is not sent yet. */
export interface HttpResponse {
  readonly status: number;
  readonly headers: HttpHeaders;
  readonly body: Uint8Array;
}

/** A response as JSON; the body is base64. */
export type StoredResponse = Omit<HttpResponse, 'body'> & { readonly body: string };

/** These describe one transmission or hold a secret. */
const NOT_STORED = [
  'connection',
  'content-length',
  'date',
  'keep-alive',
  'set-cookie',
  'transfer-encoding',
];

/**
 * Leaves out the `earlier` headers, such as CORS headers: their middleware also runs for a replay.
 * @throws KvError TOO_LARGE
 */
export function storedOf(
  { status, headers, body }: HttpResponse,
  earlier: HttpHeaders,
): StoredResponse {
  if (body.length > RECIPE_LIMITS.bodyBytesMax) {
    const said = `the response has more than ${grouped(RECIPE_LIMITS.bodyBytesMax)} bytes`;
    throw new KvError('TOO_LARGE', `${said}; respond with a link to the data`);
  }
  const own = Object.entries(headers).filter(
    ([name, value]) => !NOT_STORED.includes(name) && String(value) !== String(earlier[name]),
  );
  return { status, headers: Object.fromEntries(own), body: Buffer.from(body).toString('base64') };
}

/** The response to a repeated request. */
export function replayOf({ status, headers, body }: StoredResponse): HttpResponse {
  const marked = { ...headers, 'idempotent-replayed': 'true' };
  return { status, headers: marked, body: Buffer.from(body, 'base64') };
}

/** A refusal as problem details. 409 and 503 ask the client to retry. */
export function problem(status: number, detail: string): HttpResponse {
  const retry = status === 409 || status === 503 ? { 'retry-after': '1' } : {};
  return {
    status,
    headers: { 'content-type': 'application/problem+json', ...retry },
    body: Buffer.from(JSON.stringify({ title: STATUS_CODES[status], status, detail })),
  };
}
