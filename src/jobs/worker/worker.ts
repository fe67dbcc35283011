import { KvError } from '../../api/index.ts';
import type { Entry } from '../../client/index.ts';
import { type LeasedKey, onLossBehind, traitsOf } from '../../client/internal.ts';
import {
  onAbort,
  processName,
  setApplicationTimer,
  sleepOrThrow,
  type Timer,
} from '../../io/index.ts';
import { isOfStore, watchForOutage, withoutTimeout } from '../../work/index.ts';
import { encode, jobOf, type Located, orderOf } from '../format/index.ts';
import { MOVED_JOBS_MAX } from '../records/batches.ts';
import { waitAtMost } from '../records/changes.ts';
import { limitOf } from '../records/lanes.ts';
import { QUEUE_LIMITS } from '../records/limits.ts';
import { lacksData } from '../records/separate-data.ts';
import { excludesOthers } from '../records/writes.ts';
import { IN_THE_WAY_MS, WorkerRoom } from '../room/worker-room.ts';
import { makeReady, type WorkerContext, write } from '../run/context.ts';
import { loadOrFail, returnJob } from '../run/failed-runs.ts';
import { checkFailureQueue } from '../run/failure-queue.ts';
import { type FairTake, FairTakes } from '../run/fair-takes.ts';
import { HandlerScheduler } from '../run/handler-scheduler.ts';
import { Slots } from '../run/slots.ts';
import { StallMonitor } from '../run/stall-monitor.ts';
import { type OwnSettings, WorkerSettings } from '../run/worker-settings.ts';
import { DeadlockSearches } from '../steps/deadlock-search.ts';
import { RaceObservation } from '../steps/promise-wrapper.ts';
import { giveBack, giveBackAll } from '../transitions/moves.ts';
import { CompletionBatcher } from './completions.ts';
import { Deferrals } from './deferrals.ts';
import { promoteDueJobs } from './due-jobs.ts';
import { addScheduledJobs } from './due-schedules.ts';
import { GlobalLimit } from './global-limit.ts';
import { deleteStaleKeys, expireFailedJobs } from './housekeeping.ts';
import { JobFetcher } from './job-fetcher.ts';
import { KeyRepair, SEARCH_PAUSE_MS } from './key-repair.ts';
import { LaneBalancer } from './lane-balancer.ts';
import { recordLongRuns } from './long-runs.ts';
import { LostRuns } from './lost-runs.ts';
import { recoverJobs } from './lost-workers.ts';
import { warnIfUnreachable } from './outage-warning.ts';
import { mayBePoison, runAlone } from './poison-jobs.ts';
import { JobBuffer, prefetchOf, recordStart } from './prefetch.ts';
import { RecentSuspensions, recheckJobs } from './recent-suspensions.ts';
import { followRole, isEndOf } from './roles.ts';
import { Run, type RunServices } from './run.ts';
import { StoppingRuns, untilRivalsAreQuiet } from './stopping-runs.ts';
import { listedNames } from './unknown-names.ts';
import { UrgentJobs } from './urgent-jobs.ts';

/** After one or two such periods, a prefetched job goes back, and a run is recorded. */
const PREFETCH_CHECK_MS = 250;
/** After an outage, workers leave each other this long to give their jobs back. */
const RECOVERY_DELAY_MS = 3_000;

export interface WorkerSetup extends Omit<WorkerContext, 'worker' | 'signal' | 'settings'> {
  readonly own: OwnSettings;
}

/**
 * The handlers of one worker.
 *
 *   taking ──the caller's signal──▶ draining ──all done, or graceMs──▶ gives back the rest
 *      ├────────────────┼── the store was unavailable ──▶ gives back all, once it can
 *      └────────────────┴── the lease is lost otherwise ──▶ others recover its jobs
 */
export class Worker {
  /** True if the store, and not this process, has ended the worker. */
  metOutage = false;
  readonly #context: WorkerContext;
  /** `followRole` watches this key, so it needs no checks of its own. */
  readonly #key: LeasedKey;
  readonly #own: OwnSettings;
  readonly #settings: WorkerSettings;
  readonly #services: RunServices;
  readonly #fetcher: JobFetcher;
  readonly #limit: GlobalLimit;
  readonly #prefetch: number;
  readonly #buffer: JobBuffer;
  /** Jobs that the takes in flight have asked for. */
  #requested = 0;
  /** Takes and maintenance that are under way. */
  readonly #tasks = new Set<Promise<unknown>>();
  /** Ends the taking of jobs. */
  readonly #draining = new AbortController();
  /** Ends everything. */
  readonly #ending = new AbortController();
  /** A run that the end of the worker interrupts stays here. */
  readonly #runs = new Map<Run, Promise<void>>();
  /** A run without a slot is in a pause, or only waits for its commit. */
  readonly #slots: Slots<Run>;
  readonly #lost: LostRuns;
  readonly #fair: FairTakes;
  readonly #lanes: LaneBalancer;
  readonly #urgent: UrgentJobs;
  readonly #deferrals: Deferrals;
  #isFillingLanes = false;
  #isRunningAlone = false;
  /** The next take must leave with the clerk's present message. */
  #followsAdd = false;
  #stoppedMs: number | null = null;
  #failure: { readonly error: unknown } | null = null;
  #wake = (): void => {};

  constructor({ own, ...setup }: WorkerSetup, worker: string, key: LeasedKey) {
    const { lease } = key;
    const { signal } = this.#ending;
    this.#own = own;
    this.#settings = new WorkerSettings({ ...setup, signal }, own, {
      onChange: () => this.#useSettings(),
      spawn: (task) => this.#spawn(task),
    });
    const context = { ...setup, worker, signal, settings: this.#settings };
    const keepAlive = () =>
      this.#guard(context.clerk.leases.keepAlive(lease.id, withoutTimeout(context.signal)));
    this.#context = context;
    this.#key = key;
    this.#prefetch = prefetchOf(setup.options);
    this.#buffer = new JobBuffer(context.clock, this.#prefetch);
    this.#services = {
      context,
      scheduler: new HandlerScheduler(context.clock, lease.ttlMs, keepAlive),
      completions: new CompletionBatcher(context),
      stalls: new StallMonitor(context),
      deadlocks: new DeadlockSearches(context, (task) => this.#spawn(task)),
      observation: new RaceObservation(context),
      suspensions: new RecentSuspensions(context),
      stopping: new StoppingRuns(context),
      lease: lease.id,
      room: new WorkerRoom(context),
      slotOf: (run) => this.#slots.of(run),
      bookStart: (signal) => this.#fetcher.bookStart(signal),
      stoppedMs: () => this.#stoppedMs,
      failWorker: (error) => this.#fail(error),
      onFree: (run) => this.#free(run),
    };
    this.#fair = new FairTakes(context);
    this.#lanes = new LaneBalancer(context);
    this.#urgent = new UrgentJobs(context);
    this.#deferrals = new Deferrals(context);
    this.#slots = new Slots(context, {
      promised: () =>
        !this.#takesAhead && this.#isTaking ? this.#requested + this.#buffer.jobs.length : 0,
      hasNewJobs: () =>
        this.#isTaking &&
        (this.#buffer.jobs.length > 0 ||
          (this.#fetcher.mayHaveJobs && !this.#services.room.isShort)),
      isTaking: () => this.#isTaking,
      onLent: () => {
        this.#limit.lookAgain();
        this.#wake();
      },
    });
    this.#limit = new GlobalLimit(context, this.#slots);
    this.#fetcher = new JobFetcher(context, this.#limit, {
      draining: this.#draining.signal,
      onJobs: () => this.#wake(),
      onPaused: () => this.#slots.serve(),
      onError: (error) => this.#fail(error),
    });
    const active = () => [...this.#runs.keys()].filter((run) => run.needsHandler);
    this.#lost = new LostRuns(context, active);
  }

  /** Call after a change of `concurrency`. */
  resize(): void {
    this.#slots.serve();
    this.#wake();
  }

  /**
   * Call when its clerk is about to send a job. With `takeOwnJobs`, the take follows in the same
   * message, so both share a round trip and a sync. Only a worker without any job does so, because
   * jobs would otherwise gather in the process that adds them. False if it takes nothing.
   */
  takeIfIdle(): boolean {
    if (this.#context.options.takeOwnJobs !== true || this.#isLimited) return false;
    const jobs = this.#runs.size + this.#buffer.jobs.length + this.#requested;
    if (jobs > 0 || this.#fetcher.mayHaveJobs || !this.#isTaking) return false;
    this.#fetcher.mayHaveJobs = true;
    this.#followsAdd = true;
    this.#wake();
    return true;
  }

  /** Such a limit counts each job at its start, so it switches off the early takes. */
  get #isLimited(): boolean {
    const { globalConcurrency, rate } = this.#settings.present;
    return (globalConcurrency ?? rate) !== undefined;
  }

  get #takesAhead(): boolean {
    return this.#prefetch > 0 && !this.#isLimited;
  }

  #useSettings(): void {
    const { globalConcurrency, rate } = this.#settings.present;
    Object.assign(this.#context.options, { globalConcurrency, rate });
    this.#fetcher.useLimits();
    this.#wake();
  }

  get #isTaking(): boolean {
    return !this.#draining.signal.aborted && !this.#isRunningAlone && !this.#fetcher.isPaused;
  }

  async work(followsOutage: boolean): Promise<void> {
    const { clock, options } = this.#context;
    const { lost } = this.#key;
    let timer: Timer | undefined;
    const drain = (): void => {
      this.#stoppedMs = clock.nowMs();
      this.#draining.abort();
      this.#slots.serve();
      this.#wake();
      const { graceMs = QUEUE_LIMITS.graceMs } = options;
      // Without grace, a handler that obeys the same signal must not return in time.
      if (graceMs === 0) this.#end();
      else timer = setApplicationTimer(clock, graceMs, () => this.#end());
    };
    const forgets = [onAbort(lost, () => this.#fail(lost.reason)), onAbort(options.signal, drain)];
    if (options.signal) forgets.push(onLossBehind(options.signal, (loss) => this.#end(loss)));
    try {
      if (options.signal?.aborted === true) return await this.#key.abandon();
      await this.#guard(this.#serve(followsOutage));
    } finally {
      timer?.cancel();
      this.#services.scheduler.close();
      this.#services.stalls.close();
      this.#services.observation.close();
      for (const forget of forgets) forget();
    }
    if (this.#failure === null) return await this.#giveBack();
    // The jobs are not to blame for an error of the worker, such as a value that it cannot read.
    const { error } = this.#failure;
    if (this.metOutage) await warnIfUnreachable(this.#context, this.#giveBack());
    else if (traitsOf(error).blame === 'input' || !(error instanceof KvError))
      await this.#giveBack();
    else await this.#key.abandon();
    throw error;
  }

  async #serve(followsOutage: boolean): Promise<void> {
    const context = this.#context;
    const { signal } = context;
    const key = this.#key;
    const { stopping } = this.#services;
    const { graceMs = QUEUE_LIMITS.graceMs } = context.options;
    key.lost.throwIfAborted();
    // A wrong failureQueue must not be stored, because it would stop the other workers too.
    const given = this.#own.isStored ? null : this.#own.changes.failureQueue;
    if (given) await checkFailureQueue(context, given);
    await this.#settings.refresh();
    this.#useSettings();
    const { failureQueue } = this.#settings.present;
    if (failureQueue && failureQueue !== given) await checkFailureQueue(context, failureQueue);

    const names = listedNames(context);
    const value = encode({ holder: processName(), graceMs, names, failureQueue });
    const success = [{ put: key.key, value, lease: key.lease.id }];
    await key.put(() => write(context, { success }), withoutTimeout(signal));
    const keyRepair = new KeyRepair(context);
    await keyRepair.runIfSmall();
    this.#spawn(this.#maintain(keyRepair, followsOutage));
    this.#spawn(this.#lost.followCancels(key.token, stopping, (task) => this.#spawn(task)));
    this.#spawn(recordLongRuns(context, key.lease.id, () => this.#runs.keys()));
    this.#spawn(this.#checkRuns());
    this.#spawn(this.#settings.follow());
    if (this.#prefetch > 0) this.#spawn(this.#checkPrefetched());
    await this.#guard(this.#takeJobs());
    await Promise.all(this.#runs.values());
    this.#end();
    await Promise.all(this.#tasks);
  }

  async #maintain(keyRepair: KeyRepair, followsOutage: boolean): Promise<never> {
    const context = this.#context;
    const recoveryDelay = followsOutage
      ? this.#guard(sleepOrThrow(context.clock, RECOVERY_DELAY_MS, context.signal))
      : Promise.resolve();
    return await followRole(context, (own) => {
      const tasks = [
        promoteDueJobs(context, own),
        addScheduledJobs(context, own),
        recoveryDelay.then(() => recoverJobs(context, own)),
      ];
      const { keepFailedMs } = context.options;
      if (own.role === 'keeper') {
        tasks.push(keyRepair.runAfterChanges(own.signal), recheckJobs(context, own));
        tasks.push(deleteStaleKeys(context, own));
        if (keepFailedMs !== undefined) tasks.push(expireFailedJobs(context, own, keepFailedMs));
      }
      for (const task of tasks)
        this.#spawn(task.catch((error: unknown) => isEndOf(own, error) || this.#fail(error)));
    });
  }

  async #takeJobs(): Promise<void> {
    const buffer = this.#buffer;
    let followsSuspect = false;
    while (!this.#draining.signal.aborted) {
      const suspect = buffer.jobs.find(mayBePoison);
      if (suspect !== undefined) {
        await this.#runAlone(suspect);
        followsSuspect = true;
        continue;
      }
      for (const taken of buffer.remove(this.#freeHandlers())) void this.#start(taken);
      this.#slots.serve();
      const limit = this.#nextTakeSize();
      if (limit === 0) {
        await this.#untilWoken();
        // Jobs that end in the same turn share the next command.
        if (!this.#followsAdd) await new Promise<void>((go) => this.#context.clock.defer(go));
        this.#followsAdd = false;
        continue;
      }
      // Suspects come in rows.
      const size = followsSuspect ? 1 : limit;
      if (this.#services.room.isShort) await this.#takeBegunWork(size);
      else if (!this.#takesAhead || followsSuspect) await this.#take(size);
      else this.#spawn(this.#take(limit));
      followsSuspect = false;
    }
    if (this.#prefetch === 0) return;
    // Other workers can run these jobs while the handlers here end.
    while (this.#requested > 0 && !this.#ending.signal.aborted) await this.#untilWoken();
    if (this.#runs.size > 0) await this.#release(buffer.remove());
  }

  #untilWoken(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve;
    });
  }

  #freeHandlers(): number {
    const { concurrency = 1 } = this.#context.options;
    // The second bound stops a worker whose commits wait, as in a full store.
    const runsMax = 2 * concurrency + this.#prefetch;
    return Math.max(0, Math.min(this.#slots.free, runsMax + this.#slots.lent - this.#runs.size));
  }

  /** 0 if no take is due. Several takes are in flight only while the queue has a backlog. */
  #nextTakeSize(): number {
    const { mayHaveJobs, hasBacklog } = this.#fetcher;
    if (!mayHaveJobs || (this.#requested > 0 && !hasBacklog)) return 0;
    const ahead = this.#takesAhead ? this.#buffer.wantedSize() : 0;
    const room = this.#freeHandlers() + ahead - this.#buffer.jobs.length - this.#requested;
    return room < Math.min(MOVED_JOBS_MAX, ahead / 2) ? 0 : Math.min(room, MOVED_JOBS_MAX);
  }

  /** The take of a worker whose runs wait for room. */
  async #takeBegunWork(limit: number): Promise<void> {
    const { room } = this.#services;
    const woken = this.#untilWoken();
    const plan = await room.planTake(limit);
    // A run may have taken its slot back meanwhile.
    const size = Math.min(limit, this.#nextTakeSize());
    if (size === 0 || this.#draining.signal.aborted) return;
    if (plan !== 'none')
      return await this.#take(size, plan && { ...plan, jobs: Math.min(plan.jobs, size) });
    await waitAtMost(this.#context.clock, woken, IN_THE_WAY_MS);
  }

  async #take(limit: number, planned: FairTake | null = null): Promise<void> {
    // The take follows the completions in the same message, so both share a sync.
    this.#services.completions.flush();
    this.#settings.beforeTake();
    this.#requested += limit;
    const fair = planned ?? (this.#fair.isDue ? await this.#fair.plan(limit) : null);
    const jobs = (await this.#fetcher.take(limit, fair)).map((entry) => this.#jobAt(entry));
    if (planned === null) this.#fair.note(jobs, fair);
    const look = this.#urgent.noteTake(jobs);
    if (look !== null) this.#spawn(look);
    const needsReads = jobs.some(({ job }) => lacksData(job));
    const loaded = needsReads ? await loadOrFail(this.#context, jobs) : jobs;
    this.#deferrals.noteTake(loaded, this.#services.room.isShort);
    for (const taken of loaded) this.#buffer.jobs.push(taken);
    this.#requested -= limit;
    this.#wake();
  }

  async #runAlone(suspect: Located): Promise<void> {
    this.#isRunningAlone = true;
    this.#slots.serve();
    await this.#release(this.#buffer.remove().filter((taken) => taken !== suspect));
    await runAlone(this.#context, suspect, {
      others: Promise.all(this.#runs.values()),
      draining: this.#draining.signal,
      start: (taken) => this.#start(taken),
    });
    this.#isRunningAlone = false;
  }

  /** Gives back jobs that have not begun. */
  async #release(jobs: readonly Located[]): Promise<void> {
    const entries = jobs.map(({ entry }) => entry);
    await makeReady(this.#context, giveBack, entries);
    await Promise.all(entries.map((entry) => this.#fetcher.account?.refund(entry)));
  }

  /** Handlers that have become slow must not keep jobs from other workers. */
  async #checkPrefetched(): Promise<never> {
    const context = this.#context;
    const recorded = new WeakSet<Run>();
    for (;;) {
      await sleepOrThrow(context.clock, PREFETCH_CHECK_MS, context.signal);
      const stale = this.#buffer.removeStale();
      if (stale.length > 0) this.#spawn(this.#release(stale));
      for (const [run, startMs] of this.#slots.holders) {
        if (recorded.has(run) || context.clock.nowMs() - startMs < PREFETCH_CHECK_MS) continue;
        recorded.add(run);
        this.#spawn(recordStart(context, run.taken));
      }
    }
  }

  #jobAt(entry: Entry): Located {
    const { keys } = this.#context;
    // An unreadable job goes back, so the error names the key that it will have again.
    return {
      entry,
      job: jobOf(keys, { key: keys.ready + orderOf(entry.key), value: entry.value }),
    };
  }

  #start(taken: Located): Promise<void> {
    const run = new Run(this.#services, taken);
    this.#slots.take(run);
    const running = this.#execute(run);
    this.#runs.set(run, running);
    return running;
  }

  /** Never rejects. */
  async #execute(run: Run): Promise<void> {
    const { taken, resumption } = run;
    const isOver = (): boolean =>
      this.#draining.signal.aborted || run.isAborted || this.#lost.isLost(run);
    const refund = async (): Promise<void> => await this.#fetcher.account?.refund(taken.entry);
    this.#services.stopping.noteStart(run);
    try {
      const deferral = this.#deferrals.deferIfNeeded(taken);
      if (deferral !== null && (await deferral)) {
        await refund();
        return this.#forget(run);
      }
      if (taken.job.limit !== undefined) this.#keepFillingLanes();
      if (excludesOthers(taken.job, false) && this.#fetcher.mayBeHeld.has(taken.entry)) {
        if (await untilRivalsAreQuiet(run, isOver, refund)) resumption.note('predecessor');
        await resumption.goOn({ next: 'work', signal: this.#ending.signal });
        if (resumption.mustEnd) {
          await this.#release([taken]);
          return this.#forget(run);
        }
      }
      if (this.#prefetch > 0 && taken.job.deaths !== undefined)
        await recordStart(this.#context, taken);
      await this.#services.scheduler.turn();
      await (isOver() ? refund() : run.execute());
      this.#forget(run);
    } catch (error) {
      this.#fail(error);
    } finally {
      this.#services.stopping.noteEnd(run);
    }
  }

  #forget(run: Run): void {
    const limit = limitOf(run.taken.job);
    this.#runs.delete(run);
    this.#free(run);
    const { room } = this.#services;
    if (room.isShort) room.noteEndOfRun(run.isPlain);
    if (limit !== null) this.#spawn(this.#lanes.fill(limit));
  }

  #keepFillingLanes(): void {
    if (this.#isFillingLanes) return;
    this.#isFillingLanes = true;
    this.#spawn(this.#lanes.keepFilling(() => Array.from(this.#runs.keys(), ({ taken }) => taken)));
  }

  #free(run: Run): void {
    const startMs = this.#prefetch > 0 ? this.#slots.holders.get(run) : undefined;
    if (startMs !== undefined) this.#buffer.noteEndOfRun(startMs);
    // The commit may make the group's next job ready. A watch would tell that a round trip later.
    if (this.#slots.release(run) && run.taken.job.group !== null) this.#fetcher.mayHaveJobs = true;
    this.#limit.lookAgain();
    this.#wake();
  }

  /** Finds the runs whose keys somebody has deleted by hand, and deletes old marks. */
  async #checkRuns(): Promise<never> {
    for (;;) {
      await sleepOrThrow(this.#context.clock, SEARCH_PAUSE_MS, this.#context.signal);
      if (this.#runs.size > 0) await this.#lost.look();
      await this.#services.suspensions.expire();
    }
  }

  /** Returns unfinished jobs without counting an attempt. If this fails, others recover them. */
  async #giveBack(): Promise<void> {
    const { clock, keys, worker, options } = this.#context;
    const late = new AbortController();
    const context = { ...this.#context, signal: late.signal };
    const waits = this.metOutage && options.signal?.aborted !== true;
    const timer = waits ? undefined : clock.setTimer(this.#key.lease.ttlMs / 2, () => late.abort());
    const forget = onAbort(waits ? options.signal : null, () => late.abort());
    const outage = { key: this.#key.key, onOutage: () => late.abort() };
    const unwatch = options.signal && watchForOutage(context, { ...outage, after: options.signal });
    const rest = giveBackAll(keys, worker);
    try {
      await Promise.all(
        Array.from(this.#runs.keys(), ({ counted }) => returnJob(context, counted)),
      );
      for (;;) {
        const [moved] = (await write(context, { success: [rest] })).results;
        if (moved?.type !== 'move' || moved.entries.length === 0) return;
      }
    } catch (error) {
      if (!(error instanceof KvError || late.signal.aborted)) throw error;
    } finally {
      // The same limit holds for the revoke, so that an outage delays a stop only once.
      await this.#key.abandon(withoutTimeout(late.signal));
      timer?.cancel();
      forget();
      unwatch?.();
      late.abort();
    }
  }

  /** The worker's end waits for the task. */
  #spawn(task: Promise<unknown>): void {
    const guarded: Promise<unknown> = this.#guard(task).then(() => this.#tasks.delete(guarded));
    this.#tasks.add(guarded);
  }

  /** Never rejects. The first error ends the worker. */
  #guard(task: Promise<unknown>): Promise<unknown> {
    return task.catch((error: unknown) => this.#fail(error));
  }

  #fail(error: unknown): void {
    // Later errors are only the echo of the end.
    if (this.#ending.signal.aborted) return;
    this.metOutage = isOfStore(error) && !this.#services.scheduler.hasStalled();
    this.#failure = { error };
    this.#end(error);
  }

  #end(reason: unknown = new DOMException('the worker has stopped', 'AbortError')): void {
    this.#draining.abort();
    this.#ending.abort(reason);
    for (const run of this.#runs.keys()) run.abort(reason);
    this.#slots.close();
    this.#wake();
  }
}
