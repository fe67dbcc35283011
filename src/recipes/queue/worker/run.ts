import type { Step, Transaction } from '../../../client/index.ts';
import { traitsOf } from '../../../client/internal.ts';
import { check } from '../../arguments.ts';
import { warn } from '../../failures.ts';
import {
  countsOf,
  encode,
  jsonOf,
  type Located,
  orderOf,
  pendingStatus,
  runsOf,
  withField,
} from '../../format/index.ts';
import { lostError, withoutTimeout } from '../../holding.ts';
import { isStoreSilent, startRunTimer } from '../../runner.ts';
import type { HandlerTx } from '../handler-tx.ts';
import { QUEUE_LIMITS } from '../limits.ts';
import { advance, dueAfter, fenceOf, tidy } from '../moves.ts';
import { cancelledError } from '../producer/results.ts';
import { TxAdds } from '../producer/tx-adds.ts';
import { DELAY } from '../rules.ts';
import { Checkpoints } from './checkpoints.ts';
import type { Completion, Completions } from './completions.ts';
import type { JobRun, WorkerContext } from './context.ts';
import {
  afterRuns,
  mayRetry,
  Postponement,
  putBack,
  recordError,
  shownJob,
} from './failed-runs.ts';
import type { HandlerScheduler } from './handler-scheduler.ts';

/** The parts of a worker that its runs share. */
export interface RunServices {
  readonly context: WorkerContext;
  readonly scheduler: HandlerScheduler;
  readonly completions: Completions;
  /** The handler of this run will not be called again. */
  readonly onFree: (run: Run) => void;
}

/** A taken job, until it is done or back in the queue. Each write checks its fence. */
export class Run {
  readonly taken: Located;
  readonly #services: RunServices;
  /** Calls of the handler. A conflict causes another one. */
  #calls = 0;
  #stage: 'handler' | 'late' | 'result' | 'commit' | 'lastCommit' = 'handler';
  #hasProgress = false;
  #hasCheckpoints: boolean;
  /** Set once the job is no longer this run's. */
  #end: { readonly reason: unknown } | null = null;
  /** Ends the handler's call, while there is one. */
  #interrupt: ((reason: unknown) => void) | null = null;

  constructor(services: RunServices, taken: Located) {
    this.#services = services;
    this.taken = taken;
    this.#hasCheckpoints = runsOf(taken.job) > 0;
  }

  /** The job with the calls of this run counted. */
  get counted(): Located {
    return {
      entry: this.taken.entry,
      job: afterRuns(this.taken.job, this.#calls, this.#hasProgress),
    };
  }

  /** True while the handler runs or may run again. */
  get needsHandler(): boolean {
    return this.#stage !== 'lastCommit';
  }

  /** Aborts the handler's signal. The run then records nothing. */
  abort(reason: unknown): void {
    this.#end ??= { reason };
    this.#interrupt?.(reason);
  }

  /** Aborts a run whose key is gone, and tells its handler why. */
  async lose(): Promise<void> {
    const { clerk, keys, signal } = this.#services.context;
    const { job, entry } = this.taken;
    const mark = await clerk.getEntry(keys.cancelled + job.id, withoutTimeout(signal));
    const isCancelled = mark !== null && mark.modRevision > entry.modRevision;
    this.abort(isCancelled ? cancelledError(keys, job.id) : lostError(keys.what));
  }

  /**
   * Runs the handler, and commits its writes or records its failure.
   * @throws if the worker cannot go on.
   */
  async execute(): Promise<void> {
    const { context, completions } = this.#services;
    try {
      const shared = await context.clerk.atomically(
        (tx) => this.#attempt(tx),
        withoutTimeout(context.signal),
      );
      if (shared !== null) await completions.add(shared);
    } catch (error) {
      context.signal.throwIfAborted();
      // If the commit is in doubt, the fence lets either it or this failure count.
      if (this.#end === null) await this.#recordEnd(error);
    }
  }

  /** Returns the completion, unless `inner` commits it. */
  async #attempt(inner: Transaction): Promise<Completion | null> {
    const { keys } = this.#services.context;
    if (this.#calls > 0) await this.#checkFence();
    if (this.#end !== null) throw this.#end.reason;
    // Another job has this one's place in `concurrency`.
    if (!this.needsHandler) throw new Postponement(Date.now());
    this.#calls++;
    this.#stage = 'handler';
    const { returned, tx } = await this.#callHandler(inner);
    this.#stage = 'result';
    const result = jsonOf(`${keys.what}: the result`, returned, QUEUE_LIMITS.valueBytesMax);
    tx.isOpen = false;
    this.#stage = 'commit';
    const { entry, job } = this.taken;
    const counts = countsOf({ attempts: job.attempts + 1, runs: runsOf(job) + this.#calls });
    const value = withField(
      encode({ state: 'done', ...counts, result: undefined }),
      'result',
      result,
    );
    const put = keys.id(job.id);
    const steps: Step[] = [{ delete: entry.key }, { put, value, ttlMs: job.keepMs }];
    if (this.#hasCheckpoints) steps.push(tidy(keys.checkpointsOf(job.id, orderOf(entry.key))));
    const fence = fenceOf(this.taken);
    if (tx.isUsed) {
      inner.require(fence);
      for (const step of steps) inner.step(step);
      if (job.group !== null) TxAdds.of(tx.shown, keys).advance(job.group);
    } else if (job.group !== null) steps.push(advance(keys, job.group, null));
    if (!tx.mayConflict) {
      this.#stage = 'lastCommit';
      this.#services.onFree(this);
    }
    const characters = value.length + put.length + 2 * entry.key.length;
    return tx.isUsed ? null : { fence, steps, characters, hasGroup: job.group !== null };
  }

  /** After a conflict, the fence may be the cause. */
  async #checkFence(): Promise<void> {
    const { context, scheduler } = this.#services;
    const { key, modRevision } = this.taken.entry;
    const { entries } = await context.clerk.range(key, {
      ...withoutTimeout(context.signal),
      keysOnly: true,
    });
    if (entries[0]?.modRevision !== modRevision) await this.lose();
    await scheduler.turn();
  }

  /** Rejects as soon as the handler's signal aborts, so that a hanging handler blocks nothing. */
  async #callHandler(inner: Transaction): Promise<{ returned: unknown; tx: HandlerTx }> {
    const { context, scheduler } = this.#services;
    const { timeoutMs } = context.options;
    const { taken } = this;
    const stop = new AbortController();
    const checkpoints = new Checkpoints({
      context,
      scheduler,
      taken,
      stop,
      checkFence: () => this.#checkFence(),
      interrupt: (reason) => this.#interrupt?.(reason),
    });
    const tx = checkpoints.handlerTx(inner);
    let timer: NodeJS.Timeout | undefined;
    try {
      const returned = await new Promise((resolve, reject) => {
        this.#interrupt = (reason) => {
          reject(reason);
          stop.abort(reason);
        };
        const what = `${context.keys.what}: job "${taken.job.id}"`;
        timer = startRunTimer({ what, timeoutMs }, (reason) => {
          this.#stage = 'late';
          this.#interrupt?.(reason);
        });
        const run = toolsOf({ context, taken, tx, stop, checkpoints });
        const job = shownJob(taken.job, this.#calls);
        checkpoints.after(() => context.handler(job, run)).then(resolve, reject);
      });
      return { returned, tx };
    } finally {
      this.#interrupt = null;
      clearTimeout(timer);
      checkpoints.close();
      this.#hasProgress ||= checkpoints.hasProgress;
      this.#hasCheckpoints ||= checkpoints.isUsed;
    }
  }

  async #recordEnd(error: unknown): Promise<void> {
    const { context } = this.#services;
    if (!(error instanceof Postponement)) {
      return await recordError(context, this.counted, error, await this.#blameFor(error));
    }
    const { entry, job } = this.counted;
    const { dueMs, sleep } = error;
    await putBack(context, { entry, job: { ...job, dueMs, sleep, deaths: undefined } });
  }

  async #blameFor(error: unknown): Promise<'job' | 'final' | 'store'> {
    const { context } = this.#services;
    const { blame } = traitsOf(error);
    const read = () => context.clerk.get(context.keys.paused, withoutTimeout(context.signal));
    // Another run would repeat the handler's effects, and meet the same refusal.
    if (this.#stage === 'result' || blame === 'input') return 'final';
    if (this.#stage === 'late' && (await isStoreSilent(read))) return 'store';
    if (this.#stage !== 'handler' && blame === 'store') return 'store';
    if (!(await mayRetry(context, shownJob(this.taken.job, this.#calls), error))) return 'final';
    return blame === 'store' ? 'store' : 'job';
  }
}

/** The handler's second argument. */
function toolsOf(call: {
  context: WorkerContext;
  taken: Located;
  tx: HandlerTx;
  stop: AbortController;
  checkpoints: Checkpoints;
}): JobRun {
  const { context, taken, tx, stop, checkpoints } = call;
  return {
    // Both are made on first use, because they cost more than a short job.
    get tx() {
      return tx.shown;
    },
    get signal() {
      return stop.signal;
    },
    fencingToken: taken.entry.modRevision,
    progress: reporter(context, taken),
    checkpoint: (name, work) => checkpoints.checkpoint(name, work),
    sleep: (name, ms) => checkpoints.sleep(name, ms),
    retryAfter(ms) {
      check(`${context.keys.what}: retryAfter`, ms, DELAY);
      return new Postponement(dueAfter(ms));
    },
  };
}

/** One write is in flight at a time. The newest report replaces those that wait. */
function reporter(context: WorkerContext, taken: Located): (value: unknown) => Promise<void> {
  const { clerk, keys, signal } = context;
  let newest: string | null = null;
  let sending: Promise<void> | null = null;
  const send = async (): Promise<void> => {
    try {
      while (newest !== null) {
        const success = [{ put: keys.id(taken.job.id), value: newest }];
        newest = null;
        await clerk.txn({ compares: [fenceOf(taken)], success }, withoutTimeout(signal));
      }
    } catch (error) {
      if (!signal.aborted) warn(`${keys.what}: a report of progress was not stored`, error);
    }
    sending = null;
  };
  return (value) => {
    const progress = jsonOf(`${keys.what}: progress`, value, QUEUE_LIMITS.progressBytesMax);
    newest = withField(pendingStatus(taken.job, orderOf(taken.entry.key)), 'progress', progress);
    sending ??= send();
    return sending;
  };
}
