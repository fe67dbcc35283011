import { type ClientRequest, type IncomingMessage, request as requestPlain } from 'node:http';
import { request as requestTls } from 'node:https';
import type { ClerkTls, Endpoint, Login } from '../client/index.ts';
import { loadTls } from '../client/internal.ts';
import { hostLookup } from '../io/index.ts';

/** A metrics page has about 200 KB. A page above this limit is not from a member. */
const PAGE_BYTES_MAX = 16 * 1024 * 1024;

/** How pages are asked for. */
export interface PageOptions {
  readonly tls: ClerkTls | undefined;
  /** The user, who has already logged in. Absent: anonymous. */
  readonly auth?: Login;
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

/** A member has answered with another status than 200. */
export class PageError extends Error {
  readonly status: number | undefined;
  readonly body: string;

  constructor(path: string, status: number | undefined, body: string) {
    super(`${path} answers with ${status}`);
    this.name = 'PageError';
    this.status = status;
    this.body = body;
  }
}

/**
 * Asks a member for a page of its client port: by GET, or with `body` by POST.
 * @throws Error with one line that says why there is none.
 */
export async function fetchPage(
  { host, port, tls: isSecure }: Endpoint,
  { path, body }: { readonly path: string; readonly body?: object },
  { tls, auth, timeoutMs, signal }: PageOptions,
): Promise<string> {
  const common = {
    host,
    port,
    path,
    method: body === undefined ? 'GET' : 'POST',
    agent: false,
    lookup: hostLookup.lookup,
    signal: AbortSignal.any([signal, AbortSignal.timeout(timeoutMs)]),
  } as const;
  const request = isSecure
    ? requestTls({
        ...common,
        rejectUnauthorized: tls?.insecureSkipVerify !== true,
        ...(tls && loadTls(tls).pems),
      })
    : requestPlain(common);
  if (body !== undefined) request.setHeader('content-type', 'application/json');
  if (typeof auth?.token === 'string') request.setHeader('authorization', auth.token);
  request.end(body === undefined ? undefined : JSON.stringify(body));
  const response = await answerTo(request);
  const parts: Buffer[] = [];
  let bytes = 0;
  for await (const part of response as AsyncIterable<Buffer>) {
    bytes += part.length;
    if (bytes > PAGE_BYTES_MAX) throw new Error(`${path} has more than ${PAGE_BYTES_MAX} bytes`);
    parts.push(part);
  }
  const text = Buffer.concat(parts).toString();
  if (response.statusCode !== 200) throw new PageError(path, response.statusCode, text);
  return text;
}

function answerTo(request: ClientRequest): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    request.on('response', resolve);
    request.on('error', reject);
  });
}
