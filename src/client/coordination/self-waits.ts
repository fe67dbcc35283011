import { type Clock, type Timer, warnOnce } from '../../io/index.ts';
import { CLERK_LIMITS } from '../limits.ts';
import { enclosingKeys, hasOwnScope } from './scopes.ts';
import type { Waiters } from './waiters.ts';

/*
 * Locks, permits and claims are not re-entrant. A long wait alone shows no deadlock, because other
 * work of the same clerk may hold the key for minutes. So a waiter warns only if it was called by
 * the work of a holder that it waits for, directly or through other waiters.
 *
 * `clerk.lock` takes no function, so nothing tells which code belongs to its holder. A wait for
 * such a holder is reported much later, like a run that seems to hang.
 */

type HeldKey = { readonly fullKey: string };

interface Wait {
  readonly isAwaited: (fullKey: string) => boolean;
  /** The keys whose work has made this call. */
  readonly callers: readonly HeldKey[];
}

/** The waits that the work of each held key has begun. */
const waitsOf = new WeakMap<HeldKey, Set<Wait>>();

/** Warns if a long wait depends on its own caller. Cancel the result after the wait. */
export function warnOfSelfWait(
  { clock, waiters: { held } }: { readonly clock: Clock; readonly waiters: Waiters },
  what: string,
  isAwaited: Wait['isAwaited'],
): Timer {
  const [beganMs, { selfWaitMs, ownHolderWaitMs }] = [clock.nowMs(), CLERK_LIMITS];
  const wait: Wait = { isAwaited, callers: enclosingKeys() };
  for (const key of wait.callers) waitsOf.set(key, (waitsOf.get(key) ?? new Set()).add(wait));
  const warnOfHolder = (): void => {
    const isHolder = ([key, sinceMs]: [HeldKey, number]): boolean =>
      sinceMs <= beganMs && isAwaited(key.fullKey) && !hasOwnScope(key);
    if (![...held].some(isHolder)) return;
    const said = `has waited ${ownHolderWaitMs / 60_000} minutes for one holder in the same clerk`;
    warnOnce('QUORATE_STALL', `${what}: ${said}; check that this holder releases it`);
  };
  let timer = clock.setTimer(selfWaitMs, () => {
    if (waitsForCaller(wait, held)) {
      const said = `has waited ${selfWaitMs / 1_000} s inside the work of a holder that blocks it`;
      warnOnce('QUORATE_STALL', `${what}: ${said}; if that work awaits this call, both hang`);
    } else timer = clock.setTimer(ownHolderWaitMs - selfWaitMs, warnOfHolder);
  });
  return {
    cancel() {
      timer.cancel();
      for (const key of wait.callers) waitsOf.get(key)?.delete(wait);
    },
  };
}

/** Follows the awaited holders and their own waits, as with two locks in opposite orders. */
function waitsForCaller(first: Wait, held: Waiters['held']): boolean {
  if (first.callers.length === 0) return false;
  const unseen = new Set(held.keys());
  const waits = new Set([first]);
  for (const { isAwaited } of waits) {
    for (const key of unseen) {
      if (!isAwaited(key.fullKey)) continue;
      if (first.callers.includes(key)) return true;
      unseen.delete(key);
      for (const next of waitsOf.get(key) ?? []) waits.add(next);
    }
  }
  return false;
}
