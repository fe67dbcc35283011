import { KvError } from '../../api/index.ts';
import type { CallOptions, Clerk, Entry } from '../../client/index.ts';
import { withoutTimeout } from '../../work/index.ts';
import { type Keys, statusOf } from '../format/index.ts';
import { untilStatus } from './status-watch.ts';

/** The rejection of `result`, and the reason of the handler's signal. */
export function cancelledError(keys: Keys, id: string): Error {
  const said = `${keys.whatJob(id)} was cancelled`;
  return Object.assign(new Error(said), { code: 'JOB_CANCELLED' });
}

/** See `Queue.result`. */
export async function awaitResult(
  clerk: Clerk,
  keys: Keys,
  id: string,
  signal: CallOptions['signal'],
): Promise<unknown> {
  const span = keys.id(id);
  const what = keys.whatJob(id);
  const hasEnded = (entry: Entry): boolean => statusOf(keys, entry).state !== 'pending';
  const refuseCancelled = async (after: number): Promise<void> => {
    const mark = await clerk.getEntry(keys.cancelled + id, withoutTimeout(signal));
    if (mark !== null && mark.modRevision > after) throw cancelledError(keys, id);
  };
  for (;;) {
    const { entries, revision: after } = await clerk.range(span, withoutTimeout(signal));
    let [entry] = entries;
    if (entry === undefined) {
      await refuseCancelled(0);
      const said = `${what} is unknown: it was never added, or its keepMs has passed`;
      throw Object.assign(new Error(said), { code: 'JOB_UNKNOWN' });
    }
    if (!hasEnded(entry)) {
      // The result is taken from the event, because the key may expire before another read.
      await untilStatus(clerk, { prefix: keys.id(''), span, after, signal }, (events) =>
        events.some((event) => {
          if (event.type === 'delete') return true;
          entry = event.entry;
          return hasEnded(entry);
        }),
      );
    }
    const status = statusOf(keys, entry);
    if (status.state === 'done') {
      if (status.unusable === undefined) return status.result;
      throw new KvError('WRONG_FORMAT', `${what} is done, but ${status.unusable}`);
    }
    if (status.state === 'failed') {
      const said = `${what} failed in attempt ${status.attempts}: ${status.error}`;
      throw Object.assign(new Error(said), { code: 'JOB_FAILED' });
    }
    // A new job may already have the id of the cancelled one.
    await refuseCancelled(after);
  }
}
