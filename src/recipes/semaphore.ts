import { encodeHolder, KvError } from '../api/index.ts';
import type { Clerk, Entry, Span } from '../client/index.ts';
import { onAbort, processName, Turns } from '../io/index.ts';
import { check, checkClerk, checkOptions, FUNCTION, integer, NAME, segment } from './arguments.ts';
import { hasCode } from './failures.ts';
import {
  type Held,
  HOLDER_RULES,
  type Hold,
  type HolderOptions,
  holding,
  lostError,
  patiently,
  release,
} from './holding.ts';
import { RECIPE_LIMITS } from './limits.ts';

/*
 * Each caller puts a key on its own lease. It has a permit when fewer than `permits` older keys
 * exist. So a waiter reads only its `permits` nearest predecessors, and reads again when one of
 * them is deleted. Only a clerk's first waiter watches, because the others get no permit before it.
 */

/** Options of `semaphore`. */
export interface SemaphoreOptions extends HolderOptions {
  /** Callers that may work at the same time; from 1. */
  readonly permits: number;
}

interface Queue {
  readonly what: string;
  readonly prefix: string;
  readonly permits: number;
}

const PERMITS = integer(1);
const OLDEST = { limit: RECIPE_LIMITS.searchedKeysMax, descending: false };

const TURNS = new WeakMap<Clerk, Turns>();

/**
 * Waits for a permit in order of arrival, runs `work` one time and returns the permit.
 * @throws the work's error; KvError LEASE_LOST if the lease ended during the wait, or before the
 *   work failed; the reason of an aborted signal.
 */
export async function semaphore<T>(
  clerk: Clerk,
  name: string,
  work: (held: Held) => T | Promise<T>,
  options: SemaphoreOptions,
): Promise<T> {
  checkClerk('semaphore', clerk);
  check('semaphore: name', name, NAME);
  check('semaphore: work', work, FUNCTION);
  checkOptions('semaphore', options ?? {}, { ...HOLDER_RULES, permits: PERMITS });
  check('semaphore: permits', options?.permits, PERMITS);
  const what = `semaphore ${JSON.stringify(name)}`;
  const queue = { what, prefix: `semaphore/${segment(name)}/`, permits: options.permits };
  try {
    const hold = await enter(clerk, queue, options);
    return await holding(clerk, hold, options.signal, async (held) => {
      await awaitPermit(clerk, queue, hold, held.signal);
      held.signal.throwIfAborted();
      return await work(held);
    });
  } catch (error) {
    options.signal?.throwIfAborted();
    throw error;
  }
}

async function enter(
  clerk: Clerk,
  { what, prefix, permits }: Queue,
  options: HolderOptions,
): Promise<Hold> {
  const calls = patiently(options.signal);
  const ttlMs = options.leaseTtlMs ?? RECIPE_LIMITS.leaseTtlMs;
  const lease = await clerk.lease({ ttlMs, ...calls });
  const key = `${prefix}${lease.id.toString(16)}`;
  const value = encodeHolder({ holder: options.holder ?? processName(), permits });
  try {
    const { revision } = await clerk.put(key, value, { lease: lease.id, ...calls });
    return { what, key, value, lease, fencingToken: revision };
  } catch (error) {
    await release(lease);
    throw hasCode(error, 'LEASE_NOT_FOUND') ? lostError(what) : error;
  }
}

async function awaitPermit(
  clerk: Clerk,
  queue: Queue,
  hold: Hold,
  signal: AbortSignal,
): Promise<void> {
  if ((await placeOf(clerk, queue, hold, signal)).keys.length <= queue.permits) return;
  const turns = TURNS.get(clerk) ?? new Turns();
  TURNS.set(clerk, turns);
  const turn = { queue: `${queue.prefix}${queue.permits}`, rank: hold.fencingToken };
  await turns.inTurn(turn, signal, async () => {
    for (let isSearched = false; ; isSearched = true) {
      const place = await placeOf(clerk, queue, hold, signal);
      if (place.keys.length <= queue.permits) return;
      if (!isSearched) await read(clerk, queue, hold, { ...OLDEST, signal });
      await deletionIn(clerk, queue, place, signal);
    }
  });
}

/** A waiter's key and its nearest predecessors, at most `permits` of them. */
interface Place {
  readonly revision: number;
  readonly keys: readonly string[];
}

/** @throws KvError LEASE_LOST if the waiter's key is gone; as `read`. */
async function placeOf(
  clerk: Clerk,
  queue: Queue,
  hold: Hold,
  signal: AbortSignal,
): Promise<Place> {
  const limit = Math.min(queue.permits + 1, Number.MAX_SAFE_INTEGER);
  const { revision, entries } = await read(clerk, queue, hold, { limit, descending: true, signal });
  if (entries[0]?.key !== hold.key) throw lostError(queue.what);
  return { revision, keys: entries.map((entry) => entry.key) };
}

/**
 * Reads one end of the queue, up to the waiter's key.
 * @throws KvError INVALID_ARGUMENT if it finds a key without a lease.
 */
async function read(
  clerk: Clerk,
  { what, prefix }: Queue,
  hold: Hold,
  { signal, ...end }: { limit: number; descending: boolean; signal: AbortSignal },
): Promise<{ readonly revision: number; readonly entries: readonly Entry[] }> {
  const upToOwn = { sortBy: 'createRevision', maxCreateRevision: hold.fencingToken } as const;
  const options = { ...upToOwn, ...end, keysOnly: true, ...patiently(signal) };
  const found = await clerk.range({ prefix }, options);
  const blocker = found.entries.find((entry) => entry.lease === undefined);
  if (blocker === undefined) return found;
  const said = `the key ${JSON.stringify(blocker.key)} has no lease and takes a permit forever`;
  throw new KvError('INVALID_ARGUMENT', `${what}: ${said}; delete it, or use another name`);
}

/** Waits until one of the place's keys was deleted, or may have been. */
async function deletionIn(
  clerk: Clerk,
  { prefix }: Queue,
  { revision, keys }: Place,
  signal: AbortSignal,
): Promise<void> {
  const stop = new AbortController();
  const forget = onAbort(signal, () => stop.abort(signal.reason));
  const wanted = new Set(keys);
  const follow = async (span: Span): Promise<void> => {
    const watch = await clerk.watch(span, { fromRevision: revision + 1, signal: stop.signal });
    for await (const { events } of watch) {
      if (events.some((event) => event.type === 'delete' && wanted.has(event.key))) return;
    }
  };
  const spans = keys.length <= RECIPE_LIMITS.watchedKeysMax ? keys : [{ prefix }];
  try {
    signal.throwIfAborted();
    await Promise.race(spans.map(follow));
  } catch (error) {
    if (!hasCode(error, 'COMPACTED')) throw error;
  } finally {
    forget();
    stop.abort();
  }
}
