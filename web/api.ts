import type { Calls, Failure } from '../src/dashboard/protocol.ts';

/** The token is not a cookie, so no other site can make the browser send it. */
const TOKEN = 'quorate-token';
const CALL_MS_MAX = 20_000;
/** Streams have a line every few seconds at least. */
const SILENCE_MS_MAX = 12_000;

/** The member answered with an error. */
export class Refusal extends Error {
  readonly status: number;

  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

export async function post(path: string, body: object, signal?: AbortSignal): Promise<Response> {
  const token = sessionStorage.getItem(TOKEN);
  const response = await fetch(path, {
    method: 'POST',
    headers: { 'content-type': 'application/json', ...(token && { authorization: token }) },
    body: JSON.stringify(body),
    signal: signal ?? AbortSignal.timeout(CALL_MS_MAX),
  }).catch((cause: unknown) => {
    const text = 'the member does not answer. If you sent a change, check whether it happened';
    throw new Error(text, { cause });
  });
  const { ok, status, headers } = response;
  if (ok) return response;
  if (headers.get('content-type') !== 'application/json') throw new Error(`status ${status}`);
  throw new Refusal(status, ((await response.json()) as Failure).error);
}

export async function call<Name extends keyof Calls>(
  name: Name,
  request: Parameters<Calls[Name]>[0],
  timeoutMs = CALL_MS_MAX,
): Promise<ReturnType<Calls[Name]>> {
  return await (
    await post(`dashboard/api/${name}`, request, AbortSignal.timeout(timeoutMs))
  ).json();
}

/** Passes on each line of a stream. Resolves at its end, and rejects if it breaks or stalls. */
export async function readLines<Line>(
  { name, request, signal }: { name: string; request: object; signal: AbortSignal },
  onLine: (line: Line, headers: Headers) => void,
): Promise<void> {
  const stalled = new AbortController();
  const watch = (): number => setTimeout(() => stalled.abort(), SILENCE_MS_MAX);
  let timer = watch();
  try {
    const either = AbortSignal.any([signal, stalled.signal]);
    const { body, headers } = await post(`dashboard/api/${name}`, request, either);
    const reader = body?.pipeThrough(new TextDecoderStream()).getReader();
    for (let rest = ''; ;) {
      const text = (await reader?.read())?.value;
      if (text === undefined || signal.aborted) return;
      clearTimeout(timer);
      timer = watch();
      const lines = (rest + text).split('\n');
      rest = lines.pop() ?? '';
      for (const line of lines) onLine(JSON.parse(line), headers);
    }
  } finally {
    clearTimeout(timer);
  }
}

export async function logIn(name: string, password: string): Promise<void> {
  const { token } = await (await post('v3/auth/authenticate', { name, password })).json();
  sessionStorage.setItem(TOKEN, token);
  location.reload();
}

/** Reloads, so that none of the user's data stay on the page. */
export function logOut(): void {
  sessionStorage.removeItem(TOKEN);
  location.reload();
}

export function hasToken(): boolean {
  return sessionStorage.getItem(TOKEN) !== null;
}

export function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
