import { KvError } from '../../api/index.ts';
import type {
  Done,
  FailedRow,
  JobDetail,
  JobRow,
  Jobs,
  Queues,
  TimelineRow,
} from '../../dashboard/index.ts';
import { GrpcError } from '../../grpc/index.ts';
import { concatBytes, utf8Bytes, utf8String } from '../../lib/index.ts';
import {
  cancelJob,
  discardAllJobs,
  discardJob,
  failedJobs,
  inspectJob,
  JOB_STATES,
  Keys,
  type ListedJob,
  listJobs,
  type QueueStore,
  reportOn,
  rescheduleJob,
  retryAllJobs,
  retryJob,
  setPaused,
  type TimelineEntry,
} from '../../recipes/queue/index.ts';
import { namespacesOf } from '../queues/namespaces.ts';
import { newestFailures } from '../queues/newest-failures.ts';
import { queueStoreOf, type StoreParts } from '../queues/queue-store.ts';
import { surveyQueues } from '../queues/queue-survey.ts';
import { type Asked, catchUp, errorOfEdit, outdated } from './edits.ts';
import { DASHBOARD_LIMITS } from './limits.ts';
import { Reader } from './reader.ts';
import { base64 } from './request.ts';

/* The page's door to the recipe `queue`. The request's `key` is the namespace. */

const { rowsMax, queueSeeksMax, jobExcerptCharacters, jobValueCharactersMax } = DASHBOARD_LIMITS;

/** Lists the queues that the user may read whole. */
export async function listQueues(asked: Asked): Promise<Queues> {
  const reader = new Reader(asked.seen, asked.sources);
  const parts = partsOf(asked);
  const below = await namespacesBelow(asked, reader);
  const { rows, hasMore } = await surveyQueues(
    {
      ...parts,
      rows: () => reader.rows,
      readable: (range) => reader.readable(range),
      mayReadAll: (range) => reader.mayReadAll(range),
      seeksMax: queueSeeksMax,
    },
    [parts.namespace, ...below.namespaces],
  ).catch(explain);
  return {
    rows: rows.map(({ namespace, ...row }) => ({ ...row, key: base64(namespace) })),
    hasMore: hasMore || !below.isWhole,
  };
}

async function namespacesBelow(
  { request, sources, paced }: Asked,
  reader: Reader,
): Promise<{ namespaces: Uint8Array[]; isWhole: boolean }> {
  const start = utf8String(request.prefix('key'));
  if (!request.flag('isDeep') || start === null) return { namespaces: [], isWhole: true };
  const { prefixes, isWhole } = await paced(namespacesOf(sources.member).search(() => reader.rows));
  const namespaces = [...new Set([...sources.config.queueNamespaces, ...prefixes])]
    .filter((prefix) => prefix !== start && prefix.startsWith(start))
    .map((prefix) => utf8Bytes(prefix));
  return { namespaces, isWhole };
}

/** One page of the jobs in one state. */
export function listJobsOfState(asked: Asked): Promise<Jobs> {
  const { request, seen, sources } = asked;
  const [state, hasValues] = [request.choice('state', JOB_STATES), request.flag('hasValues')];
  return inQueue(asked, async (store, keys) => {
    const queue = { name: request.text('name'), ...(await reportOn(store, keys, {})) };
    const [reader, page] = [new Reader(seen, sources), pageOf(asked, rowsMax)];
    const isNewestFirst =
      request.flag('isNewestFirst') &&
      state === 'failed' &&
      queue.failed <= DASHBOARD_LIMITS.sortedFailuresMax;
    // The report has counted the failed jobs with the user's rights.
    const { jobs, next } = isNewestFirst
      ? await newestFailures({ ...partsOf(asked), rows: () => reader.rows }, keys, page)
      : await listJobs(store, keys, state, page);
    const rows = jobs.map((job) => rowOf(job, jobExcerptCharacters, hasValues));
    const mayWrite = reader.mayWrite(fullKey(asked, keys.root));
    return { queue, rows, next, mayWrite, isNewestFirst };
  });
}

export function showJob(asked: Asked): Promise<{ job: JobDetail | null }> {
  return inQueue(asked, async (store, keys) => {
    const job = await inspectJob(store, keys, asked.request.text('id'), {});
    if (job === null) return { job };
    const share = Math.max(jobExcerptCharacters, jobValueCharactersMax / job.timeline.length);
    const checkpoints = job.checkpoints.map(({ name, at, value, dueAt }) => ({
      name,
      atMs: at.getTime(),
      dueMs: dueAt?.getTime() ?? null,
      value: clipped(JSON.stringify(value), share),
    }));
    const progress = clipped(JSON.stringify(job.progress), jobValueCharactersMax);
    const data = clipped(JSON.stringify(job.data), jobValueCharactersMax);
    const timeline = job.timeline.map((entry) => timelineRowOf(entry, share));
    const more = { stack: job.stack, worker: job.worker, progress, checkpoints, data, timeline };
    return { job: { ...rowOf(job, jobValueCharactersMax, true), ...more } };
  });
}

/** The page of version 0.2 asks for it. */
export function listFailedJobs(asked: Asked): Promise<{ rows: FailedRow[]; hasMore: boolean }> {
  return inQueue(asked, async (store, keys) => {
    const rows: FailedRow[] = [];
    for await (const job of failedJobs(store, keys, pageOf(asked, rowsMax + 1))) {
      const { id, group, attempts, error, failedAt } = job;
      const key = base64(fullKey(asked, keys.failed + id));
      rows.push({ id, key, group, attempts, error, atMs: failedAt.getTime() });
    }
    return { rows: rows.slice(0, rowsMax), hasMore: rows.length > rowsMax };
  });
}

const promoteJob: typeof retryJob = (store, keys, id, calls) =>
  rescheduleJob(store, keys, id, 0, calls);

const JOB_CHANGES = {
  retry: { run: retryJob, needs: 'among the failed ones', text: 'The job is back in its queue.' },
  discard: { run: discardJob, needs: 'among the failed ones', text: 'The job is discarded.' },
  cancel: { run: cancelJob, needs: 'pending', text: 'The job is cancelled.' },
  promote: { run: promoteJob, needs: 'delayed', text: 'The job is due now.' },
};

export function changeJob(
  asked: Asked,
  type = asked.request.choice('type', ['retry', 'discard', 'cancel', 'promote']),
): Promise<Done> {
  const [{ run, needs, text }, id] = [JOB_CHANGES[type], asked.request.text('id')];
  return inQueue(asked, async (store, keys) => {
    await catchUp(asked.sources);
    if (await run(store, keys, id, {})) return { text };
    throw outdated(`the job is no longer ${needs}`);
  });
}

export function changeQueue(asked: Asked): Promise<Done> {
  const type = asked.request.choice('type', ['pause', 'resume', 'retryAll', 'discardAll']);
  return inQueue(asked, async (store, keys) => {
    await catchUp(asked.sources);
    if (type === 'pause' || type === 'resume') {
      await setPaused(store, keys, type === 'pause', {});
      return { text: type === 'pause' ? 'The queue is paused.' : 'The queue runs again.' };
    }
    const count =
      type === 'retryAll'
        ? (await retryAllJobs(store, keys, {})).retried
        : await discardAllJobs(store, keys, {});
    const jobs = count === 1 ? '1 job is' : `${count} jobs are`;
    return { text: `${jobs} ${type === 'retryAll' ? 'back in the queue' : 'discarded'}.` };
  });
}

function rowOf(job: ListedJob, charactersMax: number, hasValue: boolean): JobRow {
  const { id, state, group, priority, attempts, runs, sleep } = job;
  const value = state === 'done' ? job.result : job.data;
  return {
    ...{ id, state, group, priority, attempts, runs, sleep },
    addedMs: job.addedAt?.getTime() ?? null,
    dueMs: job.dueAt?.getTime() ?? null,
    failedMs: job.failedAt?.getTime() ?? null,
    endedMs: job.endedAt?.getTime() ?? null,
    waitsFor: clipped(waitOf(job), charactersMax),
    error: clipped(job.error, charactersMax),
    value: hasValue ? clipped(JSON.stringify(value), charactersMax) : null,
  };
}

function waitOf({ waitsFor, sleep, retryingStep }: ListedJob): string | null {
  const waits = waitsFor.map((name) => `event ${name}`);
  if (retryingStep !== null) waits.push(`retry of step ${retryingStep}`);
  if (sleep !== null) waits.push(`end of sleep ${sleep}`);
  return waits.join(', ') || null;
}

function timelineRowOf(entry: TimelineEntry, charactersMax: number): TimelineRow {
  const { kind, name, state, attempts, isValueOmitted } = entry;
  return {
    ...{ kind, name, state, attempts, isValueOmitted },
    startedMs: entry.startedAt.getTime(),
    endedMs: entry.endedAt?.getTime() ?? null,
    dueMs: entry.dueAt?.getTime() ?? null,
    errors: entry.errors.map(({ at, message }) => ({
      atMs: at.getTime(),
      message: clipped(message, charactersMax),
    })),
    stack: clipped(entry.stack, charactersMax),
    value: clipped(JSON.stringify(entry.value), charactersMax),
  };
}

function clipped(text: string | null | undefined, charactersMax: number): string | null {
  if (typeof text !== 'string') return null;
  return text.length > charactersMax ? `${text.slice(0, charactersMax)}…` : text;
}

function pageOf({ request }: Asked, limit: number): { limit: number; after?: string } {
  return { limit, ...(request.has('after') && { after: request.text('after') }) };
}

function fullKey({ request }: Asked, key: string): Uint8Array {
  return concatBytes([request.prefix('key'), utf8Bytes(key)]);
}

function inQueue<T>(asked: Asked, run: (store: QueueStore, keys: Keys) => Promise<T>): Promise<T> {
  const name = asked.request.text('name');
  if (name === '') throw new GrpcError('INVALID_ARGUMENT', 'name must not be empty');
  return run(queueStoreOf(partsOf(asked)), new Keys(name)).catch(explain);
}

function partsOf({ seen: { service }, request, sources, paced }: Asked): StoreParts {
  return { service, namespace: request.prefix('key'), random: sources.io.random, paced };
}

function explain(error: unknown): never {
  throw error instanceof KvError ? errorOfEdit(error) : error;
}
