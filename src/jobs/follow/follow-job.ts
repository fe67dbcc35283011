import type { Clerk, Entry, Watch } from '../../client/index.ts';
import { eitherOf, InterruptibleGenerator } from '../../client/internal.ts';
import { check, checkOptions, hasCode, NAME, SIGNAL, withoutTimeout } from '../../work/index.ts';
import { type JobStatus, type Keys, statusOf } from '../format/index.ts';

/** Options of `followJob`. */
export interface FollowJobOptions {
  /** Ends the iteration, which then throws the signal's reason. */
  readonly signal?: AbortSignal;
}

/** See `followJob`. */
export function followStatus(
  clerk: Clerk,
  keys: Keys,
  id: string,
  options: FollowJobOptions,
): AsyncGenerator<JobStatus | null, void, undefined> {
  check(`${keys.what}: followJob: id`, id, NAME);
  checkOptions(`${keys.what}: followJob`, options, { signal: SIGNAL });
  const { signal } = options;
  return new InterruptibleGenerator(async function* (leaving) {
    const either = eitherOf(signal, leaving);
    let last: string | null = null;
    try {
      for await (const entry of versionsOf(clerk, keys.id(id), either.signal)) {
        either.signal.throwIfAborted();
        const status = entry && statusOf(keys, entry);
        const hasEnded = status?.state !== 'pending';
        // The key also changes with the job's place in the queue, which a status does not show.
        const text = JSON.stringify(status);
        if (text !== last) yield status;
        if (hasEnded) return;
        last = text;
      }
    } catch (error) {
      signal?.throwIfAborted();
      throw error;
    } finally {
      either.release();
    }
  });
}

/** A key's present entry, each later one, and null at its deletion. It skips compacted ones. */
async function* versionsOf(
  clerk: Clerk,
  key: string,
  signal: AbortSignal,
): AsyncGenerator<Entry | null, void, undefined> {
  const calls = withoutTimeout(signal);
  let createRevision: number | undefined;
  // A closed clerk ends a watch without an error. The next read then throws.
  for (;;) {
    const { entries, revision } = await clerk.range(key, calls);
    const [entry] = entries;
    createRevision ??= entry?.createRevision;
    // A compaction can hide that the job has gone, and that a new one has got its id.
    if (entry === undefined || entry.createRevision !== createRevision) return yield null;
    // The watch must exist before the reader pauses, so that it notices a replaced cluster.
    const watch = await clerk.watch(key, { ...calls, fromRevision: revision + 1 });
    yield entry;
    yield* untilCompacted(watch);
  }
}

async function* untilCompacted(watch: Watch): AsyncGenerator<Entry | null, void, undefined> {
  try {
    for await (const { events } of watch)
      for (const event of events) yield event.type === 'put' ? event.entry : null;
  } catch (error) {
    if (!hasCode(error, 'COMPACTED')) throw error;
  }
}
