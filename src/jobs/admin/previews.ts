import { createHash } from 'node:crypto';
import type { CallOptions, Condition, Entry } from '../../client/index.ts';
import { ifReadable, jobOf, type Keys, orderOf, runsOf } from '../format/index.ts';
import { Access, findJob, type QueueStore, stateOf, storedOrderOf } from '../records/lookup.ts';
import { readRows, timelineOf } from '../records/timeline.ts';
import { fenceOf } from '../records/writes.ts';

/* An operator reads a preview, and acts later. These stores keep the action to what she saw. */

interface Stamped {
  /** Empty if the job has ended. */
  readonly stamp: string;
  /** The stamp stays the same while these hold. */
  readonly conditions: readonly Condition[];
}

/**
 * A hash that changes when a job is replaced, begins, gets an event, ends a step or wait, or fails.
 * Progress, failed attempts and the ends of children leave it, so a busy parent can be cancelled.
 */
export async function stampJob(store: QueueStore, keys: Keys, id: string): Promise<Stamped> {
  const present = new Access(store, keys, {});
  const found = await findJob(present, id);
  if (found?.place == null) {
    const claimRevision = found?.claim.modRevision ?? 0;
    return { stamp: '', conditions: [{ key: keys.id(id), modRevision: claimRevision }] };
  }
  const { revision, claim, place } = found;
  const { entry, job } = place;
  const [order, state] = [storedOrderOf(keys, entry), stateOf(keys, entry.key)];
  const ended = timelineOf(await readRows(present.at(revision), { id, order }))
    .filter(({ child, children }) => (child ?? children) === undefined)
    .filter((line) => line.state !== 'waiting' && line.state !== 'retrying')
    .map(({ kind, name }) => `${kind} ${name}`);
  const hasBegun = state === 'running' || runsOf(job) > 0;
  const phase = state === 'failed' ? entry.modRevision : hasBegun || job.dueMs;
  const facts = JSON.stringify([claim.createRevision, job.name, job.data, phase, ended.sort()]);
  const rowsStay = (['steps', 'waits', 'events'] as const).map((section): Condition => {
    const prefix = keys.checkpointsOf(id, order, section);
    return { key: { prefix }, is: 'less', modRevision: revision + 1 };
  });
  const stamp = createHash('sha256').update(facts).digest('hex');
  return { stamp, conditions: [fenceOf({ entry }), ...rowsStay] };
}

/** The first commit of this store needs the job's stamp to be `stamp`, or it throws `refusal()`. */
export function ifStamped(
  store: QueueStore,
  keys: Keys,
  { id, stamp, refusal }: { id: string; stamp: string; refusal: () => Error },
): QueueStore {
  let hasCommitted = false;
  return {
    range: (span, options) => store.range(span, options),
    scan: (span, options) => store.scan(span, options),
    async txn(request, options) {
      if (hasCommitted) return await store.txn(request, options);
      const present = await stampJob(store, keys, id);
      if (present.stamp !== stamp) throw refusal();
      const compares = [...(request.compares ?? []), ...present.conditions];
      const outcome = await store.txn({ ...request, compares }, options);
      hasCommitted = outcome.succeeded;
      return outcome;
    },
  };
}

/** The revision to give to `unchangedSince`. Read it before the preview's counts. */
export async function previewRevision(
  store: QueueStore,
  keys: Keys,
  calls: CallOptions = {},
): Promise<number> {
  return (await store.range(keys.paused, { ...calls, countOnly: true })).revision;
}

/** A store whose scans omit the jobs that have arrived, moved or got an event after `revision`. */
export function unchangedSince(store: QueueStore, keys: Keys, revision: number): QueueStore {
  const pending = [keys.ready, keys.lines, keys.later];
  const folders = [...pending, keys.idle, keys.failed, keys.id('')];
  return {
    range: (span, options) => store.range(span, options),
    txn: (request, options) => store.txn(request, options),
    async *scan(span, options) {
      if (!folders.includes(span.prefix)) return yield* store.scan(span, options);
      const queue = new Access(store, keys, options);
      const mayHaveEvents =
        pending.includes(span.prefix) &&
        (await queue.range({ prefix: keys.checkpoints }, { limit: 1, keysOnly: true })).count > 0;
      let left = options.limit;
      for await (const entry of store.scan(span, { ...options, limit: Number.MAX_SAFE_INTEGER })) {
        if (entry.modRevision > revision) continue;
        if (mayHaveEvents && (await hasEventAfter(queue, entry, revision))) continue;
        yield entry;
        if (--left === 0) return;
      }
    },
  };
}

/** An event does not always move its job. */
async function hasEventAfter(queue: Access, entry: Entry, revision: number): Promise<boolean> {
  const job = ifReadable(() => jobOf(queue.keys, entry));
  if (job === null) return false;
  const events = queue.keys.checkpointsOf(job.id, orderOf(entry.key), 'events');
  for await (const { modRevision } of queue.scan(events, { keysOnly: true }))
    if (modRevision > revision) return true;
  return false;
}
