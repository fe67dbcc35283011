import { KvError, type Operation } from '../api/index.ts';
import { randomLeaseId } from '../client/internal.ts';
import { UNDO_LIMITS } from './limits.ts';
import { type UndoStore, unless } from './store.ts';

const { holdMs, releaseMs } = UNDO_LIMITS;

/**
 * Keeps a revision from automatic compaction during `work`; null stands for the newest one. If
 * `work` calls `linger`, the hold stays some minutes longer. A cluster that can grant no hold must
 * still give up its data, so `work` runs in any case.
 */
export async function whileHeld<T>(
  store: UndoStore,
  revision: number | null,
  work: (hold: { linger(): void }) => Promise<T>,
): Promise<T> {
  const lease = randomLeaseId(store.random);
  const heldRevision = revision ?? Number.MAX_SAFE_INTEGER;
  const grant = store.run({ type: 'leaseGrant', lease, ttlMs: holdMs, heldRevision });
  const refusals = ['NO_SPACE', 'CORRUPT', 'LEASES_FULL', 'SESSIONS_FULL'] as const;
  if ((await unless(refusals, grant)) === null) return await work({ linger() {} });
  // If the lease is lost and that matters, a read of the work reports COMPACTED.
  const send = (operation: Operation, timeoutMs: number): Promise<unknown> =>
    store.run(operation, { timeoutMs }).catch((error: unknown) => {
      if (!(error instanceof KvError)) throw error;
    });
  const renew = (): void => {
    timer = store.clock.setTimer(holdMs / 10, renew);
    void send({ type: 'leaseKeepAlive', lease }, holdMs / 10);
  };
  let timer = store.clock.setTimer(holdMs / 10, renew);
  let lingers = false;
  try {
    return await work({
      linger() {
        lingers = true;
      },
    });
  } finally {
    timer.cancel();
    if (!lingers) await send({ type: 'leaseRevoke', lease }, releaseMs);
  }
}
