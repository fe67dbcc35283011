import { bytesKey } from '../../lib/index.ts';
import type { Clerk } from '../clerk.ts';
import type { Lease } from './lease.ts';

/*
 * Calls that share a lease and a name also share their key. A call that gives up in doubt must not
 * delete the key that another one has put.
 */

interface Seat {
  readonly clerk: Pick<Clerk, 'prefix'>;
  readonly key: string;
  readonly lease: Lease;
}

/** The create revision that each call has got for its key, or null. These never reject. */
const calls = new WeakMap<Lease, Map<Seat, Promise<number | null>>>();

/** Remembers a call's put until `forgetPlace`. */
export function notePlace(seat: Seat, put: Promise<number | null>): void {
  const known = calls.get(seat.lease) ?? new Map<Seat, Promise<number | null>>();
  // The call itself handles the error.
  calls.set(
    seat.lease,
    known.set(
      seat,
      put.catch(() => null),
    ),
  );
}

export function forgetPlace(seat: Seat): void {
  calls.get(seat.lease)?.delete(seat);
}

/**
 * Calls `remove` at a moment when no other call's put of this key is in flight. It gets the newest
 * create revision of those calls, or 0.
 */
export async function besideOthers(
  seat: Seat,
  remove: (theirs: number) => Promise<unknown>,
): Promise<void> {
  let theirs = 0;
  // The loop also visits calls that begin meanwhile.
  for (const [other, put] of calls.get(seat.lease) ?? []) {
    if (other === seat || other.key !== seat.key) continue;
    if (bytesKey(other.clerk.prefix) === bytesKey(seat.clerk.prefix))
      theirs = Math.max(theirs, (await put) ?? 0);
  }
  await remove(theirs);
}
