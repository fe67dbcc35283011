import { KvError } from '../api/index.ts';
import type { Clerk } from '../client/index.ts';
import { check, checkClerk, checkOptions, KEEP, withMethod } from './arguments.ts';
import { warn } from './failures.ts';
import { RECIPE_LIMITS } from './limits.ts';

/** Options of `sessionStore`. */
export interface SessionStoreOptions {
  /** Life of an unused session whose cookie has no expiry. From 2,000; default 24 hours. */
  readonly ttlMs?: number;
}

interface Session {
  readonly cookie?: { readonly expires?: Date | string | null };
}

/** The value of a key, as JSON. A key can outlive its time, so `endMs` decides. */
interface Stored {
  readonly endMs: number;
  readonly session: Session;
}

type Callback<T> = (error: unknown, result?: T) => void;

const PREFIX = 'session/';
const LIBRARY = withMethod('Store', 'the default export of express-session');

/**
 * Makes a store for express-session. The caller passes that package, because a store must extend
 * its class.
 * @throws KvError INVALID_ARGUMENT
 */
export function sessionStore<S extends object>(
  clerk: Clerk,
  library: { readonly Store: abstract new () => S },
  options: SessionStoreOptions = {},
): Required<S> {
  checkClerk('sessionStore', clerk);
  check('sessionStore: session', library, LIBRARY);
  checkOptions('sessionStore', options, { ttlMs: KEEP });
  const { ttlMs = RECIPE_LIMITS.keepMs } = options;
  const Store: abstract new () => object = library.Store;

  class QuorateStore extends Store {
    get(id: string, callback: Callback<Session | null>): void {
      answer(callback, read(clerk, PREFIX + id));
    }

    set(id: string, session: Session, callback?: Callback<void>): void {
      answer(callback, write(clerk, PREFIX + id, session, ttlMs));
    }

    touch(id: string, session: Session, callback?: Callback<void>): void {
      answer(callback, renew(clerk, PREFIX + id, session, ttlMs));
    }

    destroy(id: string, callback?: Callback<void>): void {
      answer(callback, clerk.delete(PREFIX + id).then(nothing));
    }

    all(callback: Callback<Record<string, Session>>): void {
      answer(callback, readAll(clerk));
    }

    length(callback: Callback<number>): void {
      answer(callback, count(clerk));
    }

    clear(callback?: Callback<void>): void {
      answer(callback, clerk.delete({ prefix: PREFIX }).then(nothing));
    }
  }
  return new QuorateStore() as object as Required<S>;
}

function nothing(): void {}

/** The callback runs outside the promise, so that its exception does not become a rejection. */
function answer<T>(callback: Callback<T> | undefined, result: Promise<T>): void {
  result.then(
    (value) => callback && process.nextTick(callback, null, value),
    (error) => (callback ? process.nextTick(callback, error) : warn('sessionStore', error)),
  );
}

async function read(clerk: Clerk, key: string): Promise<Session | null> {
  const text = await clerk.get(key);
  return text === null ? null : liveSessionOf(text);
}

async function write(clerk: Clerk, key: string, session: Session, ttlMs: number): Promise<void> {
  const { text, life } = encode(session, ttlMs);
  await clerk.put(key, text, life);
}

/** Takes only the cookie, because another request may have changed or destroyed the session. */
async function renew(clerk: Clerk, key: string, { cookie }: Session, ttlMs: number): Promise<void> {
  const found = await clerk.get(key);
  const session = found === null ? null : liveSessionOf(found);
  if (session === null) return;
  const { text, life } = encode({ ...session, ...(cookie && { cookie }) }, ttlMs);
  // If this fails, the other request's write has renewed or ended the session.
  await clerk.compareAndSet(key, found, text, life);
}

async function* liveSessions(clerk: Clerk): AsyncGenerator<[id: string, session: Session]> {
  for await (const { key, value } of clerk.scan({ prefix: PREFIX })) {
    const session = liveSessionOf(value);
    if (session !== null) yield [key.slice(PREFIX.length), session];
  }
}

async function readAll(clerk: Clerk): Promise<Record<string, Session>> {
  const entries: [string, Session][] = [];
  for await (const entry of liveSessions(clerk)) entries.push(entry);
  return Object.fromEntries(entries);
}

async function count(clerk: Clerk): Promise<number> {
  let sessions = 0;
  for await (const _ of liveSessions(clerk)) sessions++;
  return sessions;
}

function encode(session: Session, idleMs: number): { text: string; life: { ttlMs: number } } {
  const expires = session.cookie?.expires;
  const endMs = expires ? new Date(expires).getTime() : Date.now() + idleMs;
  const ttlMs = Math.min(Math.max(endMs - Date.now(), 1), RECIPE_LIMITS.keepMsMax);
  const stored: Stored = { endMs, session };
  return { text: JSON.stringify(stored), life: { ttlMs } };
}

/** Null if the session has expired. */
function liveSessionOf(text: string): Session | null {
  let cause: unknown;
  try {
    const { endMs, session }: Stored = JSON.parse(text);
    if (typeof endMs === 'number') return endMs > Date.now() ? session : null;
  } catch (error) {
    cause = error;
  }
  const said = `a key below "${PREFIX}" holds other data; give the store its own clerk.within()`;
  throw new KvError('INVALID_ARGUMENT', `sessionStore: ${said}`, { cause });
}
