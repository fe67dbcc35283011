import { KvError } from '../../api/index.ts';
import type { CallOptions, Clerk, Watch, WatchEvent } from '../../client/index.ts';
import { InterruptibleGenerator } from '../../client/internal.ts';
import { onAbort } from '../../io/index.ts';
import {
  checkOptions,
  hasCode,
  integer,
  type Rules,
  SIGNAL,
  withoutTimeout,
} from '../../work/index.ts';
import { type JobStatus, type Keys, statusOf } from '../format/index.ts';
import { revisionOf } from '../records/changes.ts';

/** Options of `watchJobs`. */
export interface WatchJobsOptions {
  /**
   * The first revision to watch. To resume, give the `revision` of the last batch that you have
   * handled, plus 1. `'oldest'` begins with the first change that the history still has. Default:
   * the watch has each change after its promise has resolved.
   */
  readonly fromRevision?: number | 'oldest';
  /** Ends the start or the iteration, which then throws the signal's reason. */
  readonly signal?: AbortSignal;
}

/** One write of a job's status. A write can repeat the status, for example when the job wakes. */
export interface JobChange<Result = unknown> {
  readonly id: string;
  /** The answer of `status(id)` after that write. Null after a cancel, a discard or `keepMs`. */
  readonly status: JobStatus<Result> | null;
}

/** One batch of `watchJobs`. A transaction can hold a write for each change, and two more. */
export interface JobChanges<Result = unknown> {
  /** All changes of the queue up to this revision have been delivered. It never falls. */
  readonly revision: number;
  /**
   * In the order of their commits. Empty in the first batch of a watch without `fromRevision`, and
   * about every five seconds while only other keys change. Store those revisions too.
   */
  readonly changes: readonly JobChange<Result>[];
}

/** A batch gathers commits up to these sizes. */
const BATCH = { changesMax: 100, bytesMax: 512 * 1024 };
/**
 * Only a commit with more changes is split, because a listener cannot resume inside it. Such a
 * commit removes ids, as an expiry does, and it is harmless to get a removal twice.
 */
const UNSPLIT_CHANGES_MAX = 126;

const REVISION = integer(1);
const RULES: Rules<WatchJobsOptions> = {
  fromRevision: {
    expected: `${REVISION.expected}, or 'oldest'`,
    accepts: (given) => given === 'oldest' || REVISION.accepts(given),
  },
  signal: SIGNAL,
};

/** See `watchJobs`. */
export async function watchStatuses(
  clerk: Clerk,
  keys: Keys,
  options: WatchJobsOptions,
): Promise<AsyncGenerator<JobChanges, void, undefined>> {
  checkOptions(`${keys.what}: watchJobs`, options, RULES);
  const { fromRevision, signal } = options;
  const explain = (error: unknown): never => {
    signal?.throwIfAborted();
    throw explained(keys, error);
  };
  const watch = await open(clerk, keys, options).catch(explain);
  return new InterruptibleGenerator(async function* (leaving) {
    const forget = onAbort(leaving, () => void watch.return());
    try {
      signal?.throwIfAborted();
      if (fromRevision === undefined) yield { revision: watch.nextRevision - 1, changes: [] };
      yield* batchesOf(keys, watch);
    } catch (error) {
      explain(error);
    } finally {
      forget();
    }
  });
}

async function open(clerk: Clerk, keys: Keys, options: WatchJobsOptions): Promise<Watch> {
  const calls = withoutTimeout(options.signal);
  const prefix = keys.id('');
  const { revision } = await clerk.range(prefix, { ...calls, countOnly: true });
  const fromRevision =
    options.fromRevision === 'oldest'
      ? await oldestRevision(clerk, prefix, calls)
      : (options.fromRevision ?? revision + 1);
  // A watch would wait for that revision, and skip all changes before it.
  if (options.fromRevision !== 'oldest' && fromRevision > revision + 1) {
    const said = `fromRevision is ${fromRevision}, but the store's revision is only ${revision}`;
    const advice = 'If the cluster was recreated, list the jobs, and watch without fromRevision';
    throw new KvError('FUTURE_REVISION', `${keys.what}: watchJobs: ${said}. ${advice}`);
  }
  return await clerk.watch({ prefix }, { ...calls, fromRevision, progress: true });
}

async function oldestRevision(clerk: Clerk, key: string, calls: CallOptions): Promise<number> {
  try {
    await clerk.range(key, { ...calls, countOnly: true, revision: 1 });
    return 1;
  } catch (error) {
    if (!hasCode(error, 'COMPACTED') || error.compactRevision === null) throw error;
    // The state at that revision is readable, but its changes may be gone.
    return error.compactRevision + 1;
  }
}

/** Splits the events up to `last`. Each part has the revision up to which all have been given. */
function* partsOf(events: readonly WatchEvent[], last: number) {
  let part: WatchEvent[] = [];
  let bytes = 0;
  for (const [revision, commit] of commitsOf(events)) {
    const ownBytes = commit.reduce((sum, event) => sum + bytesOf(event), 0);
    const fits =
      part.length + commit.length <= BATCH.changesMax && bytes + ownBytes <= BATCH.bytesMax;
    if (!fits && part.length > 0) {
      yield { revision: revision - 1, events: part };
      [part, bytes] = [[], 0];
    }
    while (commit.length > UNSPLIT_CHANGES_MAX)
      yield { revision: revision - 1, events: commit.splice(0, BATCH.changesMax) };
    part = part.concat(commit);
    bytes += ownBytes;
  }
  yield { revision: last, events: part };
}

function commitsOf(events: readonly WatchEvent[]): Map<number, WatchEvent[]> {
  const commits = new Map<number, WatchEvent[]>();
  for (const event of events) {
    const revision = revisionOf([event]);
    const commit = commits.get(revision) ?? [];
    commit.push(event);
    commits.set(revision, commit);
  }
  return commits;
}

function bytesOf(event: WatchEvent): number {
  return Buffer.byteLength(event.type === 'put' ? event.entry.key + event.entry.value : event.key);
}

async function* batchesOf(keys: Keys, watch: Watch): AsyncGenerator<JobChanges, void, undefined> {
  let delivered = watch.nextRevision - 1;
  for await (const batch of watch) {
    if (batch.revision <= delivered) continue;
    delivered = batch.revision;
    for (const { revision, events } of partsOf(batch.events, batch.revision))
      yield* decoded(keys, revision, events);
  }
}

function* decoded(
  keys: Keys,
  revision: number,
  events: readonly WatchEvent[],
): Generator<JobChanges> {
  const changes: JobChange[] = [];
  try {
    for (const event of events) changes.push(changeOf(keys, event));
  } catch (cause) {
    // The value stays in the history, so the reader needs a position from which it can pass it.
    const failed = revisionOf(events.slice(changes.length, changes.length + 1));
    const earlier = events.findIndex((event) => revisionOf([event]) === failed);
    if (earlier > 0) yield { revision: failed - 1, changes: changes.slice(0, earlier) };
    const advice = `To skip that write, give watchJobs the fromRevision ${failed + 1}`;
    throw new KvError('INVALID_ARGUMENT', `${Object(cause).message}. ${advice}`, { cause });
  }
  yield { revision, changes };
}

function changeOf(keys: Keys, event: WatchEvent): JobChange {
  const { length } = keys.id('');
  if (event.type === 'delete') return { id: event.key.slice(length), status: null };
  return { id: event.entry.key.slice(length), status: statusOf(keys, event.entry) };
}

function explained(keys: Keys, cause: unknown): unknown {
  if (!hasCode(cause, 'COMPACTED')) return cause;
  const { compactRevision } = cause;
  const said = `the history before revision ${compactRevision} is compacted, so changes are gone`;
  const advice = 'Watch without fromRevision, and then list the jobs to catch up';
  const text = `${keys.what}: watchJobs: ${said}. ${advice}`;
  return new KvError('COMPACTED', text, { cause, compactRevision });
}
