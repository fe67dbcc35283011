import { inspect } from 'node:util';
import { KvError } from '../../api/index.ts';
import type { Condition, Entry, Step, Transaction } from '../../client/index.ts';
import { onAbort } from '../../io/index.ts';
import { grouped } from '../arguments.ts';
import { hasCode, warn } from '../failures.ts';
import { lostError, patiently } from '../holding.ts';
import { QUEUE_LIMITS } from './limits.ts';
import { advanceIn } from './producer.ts';
import { type Job, type Shift, write } from './shift.ts';
import { advance } from './steps.ts';
import { asStored, encode, orderOf, type StoredJob } from './stored.ts';

/* One attempt of one job. Each of its writes checks that the job's `taken` key is unchanged. */

interface Taken {
  readonly entry: Entry;
  readonly job: StoredJob;
}

/**
 * Runs the handler, and commits its writes or records its failure.
 * @throws if the shift cannot go on.
 */
export async function runJob(shift: Shift, taken: Taken): Promise<void> {
  const { clerk, keys, signal } = shift;
  let runs = 0;
  let stage = 'running' as 'running' | 'returned' | 'committing';
  try {
    await clerk.atomically(async (tx) => {
      stage = 'running';
      // After a conflict, the fence may be the cause.
      if (runs++ > 0 && (await tx.get(taken.entry.key)) === null) throw lostError(keys.what);
      const returned = await callHandler(shift, taken, tx);
      stage = 'returned';
      const result = asStored(`${keys.what}: the result`, returned, QUEUE_LIMITS.valueBytesMax);
      stage = 'committing';
      complete(shift, taken, tx, result);
    }, patiently(signal));
  } catch (error) {
    signal.throwIfAborted();
    if (stage === 'committing' && hasCode(error, 'SESSION_EXPIRED', 'SESSION_UNKNOWN')) {
      return await runJob(shift, taken);
    }
    // Another run would repeat the handler's effects, and return the same kind of result.
    const isFinal = stage === 'returned' || !(await mayRetry(shift, taken, error));
    // If the commit is in doubt, the fence lets either it or this failure count.
    await failAttempt(shift, taken, error, isFinal);
  }
}

/** A `retryIf` that throws for one job must not stop every worker that takes it. */
async function mayRetry(
  { keys, options }: Shift,
  { job }: Taken,
  error: unknown,
): Promise<boolean> {
  try {
    return (await options.retryIf?.(error, shownJob(job))) !== false;
  } catch (thrown) {
    warn(
      `${keys.what}: retryIf threw for job ${JSON.stringify(job.id)}, which counts as true`,
      thrown,
    );
    return true;
  }
}

function complete({ keys }: Shift, taken: Taken, tx: Transaction, result: unknown): void {
  const { id, group, attempts, keepMs } = taken.job;
  tx.require(fenceOf(taken));
  tx.delete(taken.entry.key);
  tx.put(keys.id(id), encode({ state: 'done', attempts: attempts + 1, result }), { ttlMs: keepMs });
  if (group !== null) advanceIn(tx, keys, group);
}

/** Rejects as soon as the handler's signal aborts, so that a hanging handler blocks nothing. */
async function callHandler(shift: Shift, taken: Taken, tx: Transaction): Promise<unknown> {
  const { timeoutMs } = shift.options;
  shift.signal.throwIfAborted();
  const stop = new AbortController();
  let forget = (): void => {};
  let timer: NodeJS.Timeout | undefined;
  try {
    return await new Promise((resolve, reject) => {
      const abort = (reason: unknown): void => {
        reject(reason);
        stop.abort(reason);
      };
      forget = onAbort(shift.signal, () => abort(shift.signal.reason));
      if (timeoutMs !== undefined) timer = setTimeout(() => abort(lateError(timeoutMs)), timeoutMs);
      const run = {
        tx,
        // Node creates a signal on first use, which costs more than a short job.
        get signal() {
          return stop.signal;
        },
        fencingToken: taken.entry.modRevision,
        progress: reporter(shift, taken),
      };
      Promise.resolve(shift.handler(shownJob(taken.job), run)).then(resolve, reject);
    });
  } finally {
    forget();
    clearTimeout(timer);
  }
}

function lateError(timeoutMs: number): Error {
  const said = `the handler took longer than its timeoutMs of ${grouped(timeoutMs)}`;
  return new DOMException(said, 'TimeoutError');
}

/** One write is in flight at a time. The newest report replaces those that wait. */
function reporter(shift: Shift, taken: Taken): (value: unknown) => Promise<void> {
  const { clerk, keys, signal } = shift;
  let newest: string | null = null;
  let sending: Promise<void> | null = null;
  const send = async (): Promise<void> => {
    try {
      while (newest !== null) {
        const success = [{ put: keys.id(taken.job.id), value: newest }];
        newest = null;
        await clerk.txn({ compares: [fenceOf(taken)], success }, patiently(signal));
      }
    } catch (error) {
      if (!signal.aborted) warn(`${keys.what}: a report of progress was not stored`, error);
    }
    sending = null;
  };
  return (value) => {
    const progress = asStored(`${keys.what}: progress`, value, QUEUE_LIMITS.progressBytesMax);
    newest = encode({ state: 'pending', attempts: taken.job.attempts, progress });
    sending ??= send();
    return sending;
  };
}

/** Counts an attempt, and delays the job or fails it. Does nothing if the job has moved on. */
export async function failAttempt(
  shift: Shift,
  taken: Taken,
  cause: unknown,
  isFinal: boolean,
): Promise<void> {
  const { keys, options } = shift;
  const job = { ...taken.job, attempts: taken.job.attempts + 1 };
  const { id, group, attempts } = job;
  const order = orderOf(taken.entry.key);
  const error = textOf(cause);
  const attemptsMax = options.attempts ?? QUEUE_LIMITS.attempts;
  const hasFailed = isFinal || attempts >= attemptsMax;
  const success: Step[] = [
    { delete: taken.entry.key },
    {
      put: keys.id(id),
      value: encode({ state: hasFailed ? 'failed' : 'pending', attempts, error }),
    },
  ];
  if (hasFailed) {
    const value = encode({ ...job, order, failedMs: Date.now(), error });
    success.push({ put: `${keys.failed}${id}`, value });
    if (group !== null) success.push(advance(keys, group, null));
  } else {
    const due = keys.dueAt(Date.now() + pauseMsAfter(attempts, options));
    success.push({ put: `${due}${order}`, value: encode(job) });
  }
  if (!(await write(shift, { compares: [fenceOf(taken)], success })).succeeded) return;
  const what = `${keys.what}: job ${JSON.stringify(id)}, attempt ${attempts} of ${attemptsMax}`;
  if (options.onError === undefined) warn(what, error);
  else await options.onError(cause, shownJob(taken.job));
}

/** The error of an attempt whose worker is gone. */
export function deathError(): KvError {
  return new KvError('LEASE_LOST', 'its worker died, or was silent for longer than leaseTtlMs');
}

function pauseMsAfter(attempts: number, options: Shift['options']): number {
  const { backoffMs = QUEUE_LIMITS.backoffMs } = options;
  const { backoffMsMax = Math.max(backoffMs, QUEUE_LIMITS.backoffMsMax) } = options;
  const pauseMs = Math.min(backoffMs * 2 ** Math.min(attempts - 1, 64), backoffMsMax);
  return Math.round(pauseMs * (1 + QUEUE_LIMITS.jitterShare * Math.random()));
}

function fenceOf({ entry }: Taken): Condition {
  return { key: entry.key, modRevision: entry.modRevision };
}

/** Each run gets its own copy of the data, because a handler may change it. */
function shownJob({ id, group, data, attempts, addedMs }: StoredJob): Job {
  const copy = typeof data === 'object' ? JSON.parse(JSON.stringify(data)) : data;
  return { id, group, data: copy, attempt: attempts + 1, addedAt: new Date(addedMs) };
}

/** Includes the cause, without which `fetch` only says "fetch failed". */
function textOf(error: unknown): string {
  const { cause } = Object(error);
  const own = wordsOf(error);
  const more = cause === undefined ? '' : wordsOf(cause);
  const text = own.includes(more) ? own : `${own}: ${more}`;
  return text.slice(0, QUEUE_LIMITS.errorCharactersMax);
}

/** A handler can throw anything, also a value that `String` refuses. */
function wordsOf(error: unknown): string {
  const { message } = Object(error);
  const said = typeof message === 'string' && message !== '' ? message : error;
  return typeof said === 'string' ? said : inspect(said);
}
