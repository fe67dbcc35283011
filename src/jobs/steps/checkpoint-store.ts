import { KvError } from '../../api/index.ts';
import type { Condition, Step } from '../../client/index.ts';
import { grouped, withoutTimeout } from '../../work/index.ts';
import {
  afterFolder,
  encode,
  orderOf,
  type RowIn,
  rowOf,
  runsOf,
  type Section,
  type StoredCall,
  type StoredRace,
} from '../format/index.ts';
import { ROW_BYTES } from '../records/depth.ts';
import { QUEUE_LIMITS } from '../records/limits.ts';
import { fenceOf } from '../records/writes.ts';
import type { RunRoom } from '../room/run-room.ts';
import { write } from '../run/context.ts';
import type { HandlerScheduler } from '../run/handler-scheduler.ts';
import type { RunParts } from '../run/resumption.ts';
import type { StallMonitor } from '../run/stall-monitor.ts';
import { CallHistory } from './call-history.ts';
import type { DeadlockSearches } from './deadlock-search.ts';
import { InferredRaces } from './inferred-races.ts';
import { type GapPolicy, OutcomeOrder } from './outcome-order.ts';
import { RaceBranches } from './race-branches.ts';
import { ReplayPosition } from './replay-position.ts';
import { SkippedCalls } from './skipped-calls.ts';

/** One call of a handler. */
export interface Call extends RunParts {
  readonly scheduler: HandlerScheduler;
  readonly stalls: StallMonitor;
  readonly deadlocks: DeadlockSearches;
  /** The worker's lease. */
  readonly lease: bigint;
  readonly room: () => RunRoom;
  /** The time on the worker's clock at which it was told to stop; null before. */
  readonly stoppedMs: () => number | null;
  /** Calls of the handler since the job was taken, with this one. */
  readonly calls: number;
  /** It has the handler's signal. */
  readonly stop: AbortController;
  /** Ends the call, as if the handler had thrown this. */
  readonly interrupt: (reason: unknown) => void;
  /** The handler went on after it was suspended. Its next run must stay in memory so long. */
  readonly resume: (lingerMs: number) => void;
  /** Gives `context` the defaults of `workflow`. */
  readonly useWorkflowDefaults: () => void;
  readonly failWorker: (error: unknown) => void;
}

/** A job's stored steps, sleeps and waits, as one call of its handler knows them. */
export class CheckpointStore {
  /** Resolves when the stored rows are known. */
  readonly loaded: Promise<void>;
  isLoaded = false;
  readonly order: OutcomeOrder;
  gaps: GapPolicy;
  /** Hints for `InferredRaces`. Every worker stores them. */
  readonly history = new CallHistory(this);
  readonly replay = new ReplayPosition(this);
  readonly branches = new RaceBranches();
  /** True once this call has stored an outcome, or has begun a wait. */
  hasProgress = false;
  /** The bytes of all outcomes. */
  bytes = 0;
  /** The stored values, by key. A step's own transaction adds the row that it has written. */
  readonly rows = new Map<string, string>();
  readonly #call: Call;
  /** The bytes of each outcome, also of those that are not written yet. */
  readonly #sizes = new Map<string, number>();
  /** The keys of the outcomes of `child`, which have a limit of their own. */
  readonly #ofChildren = new Set<string>();
  /** The number of the other outcomes. */
  #count = 0;

  constructor(call: Call) {
    this.#call = call;
    const { removedSteps } = call.context.options;
    this.gaps =
      removedSteps === 'any'
        ? new SkippedCalls(call, this)
        : new InferredRaces(call, this, removedSteps);
    this.order = new OutcomeOrder(call.scheduler, this);
    this.loaded = this.#load();
  }

  /** True if this call has its own row, or has added its children. */
  hasCall(key: string, name: string): boolean {
    return this.rows.has(key) || this.row('retries', name)?.startedMs !== undefined;
  }

  /** Goes on as with `removedSteps: 'any'`. A wrapper may make calls before its `workflow`. */
  allowAnyRemoval(): void {
    if (this.gaps instanceof SkippedCalls) return;
    this.gaps.close();
    this.gaps = new SkippedCalls(this.#call, this);
    for (const [key, value] of this.rows)
      if (!this.#isRace(key))
        this.gaps.noteRow(key, rowOf(this.#call.context.keys, { key, value }));
    for (const key of this.history.openKeys) this.gaps.noteCall([key]);
    this.order.deliverSoon();
  }

  /** The space that the job's outcomes take. */
  get storedBytes(): number {
    return this.bytes + this.#sizes.size * ROW_BYTES;
  }

  keyOf(section: Section, name: string): string {
    const { context, taken } = this.#call;
    return context.keys.checkpointsOf(taken.job.id, orderOf(taken.entry.key), section) + name;
  }

  nameOf(key: string): string {
    return key.slice(key.indexOf('/', this.keyOf('steps', '').length - 1) + 1);
  }

  /** Call it for each call of the handler, also after the end of its run. */
  noteCall(section: 'steps' | 'waits' | 'races', name: string): void {
    if (section === 'races') return;
    const attempts = section === 'steps' ? [this.keyOf('retries', name)] : [];
    const keys = [this.keyOf(section, name), ...attempts] as const;
    this.history.noteCall(keys);
    this.replay.noteCall(keys);
    this.gaps.noteCall(keys);
  }

  /** The stored row of the call with this name. */
  row<S extends Exclude<Section, 'events'>>(section: S, name: string): RowIn[S] | null {
    return this.get<RowIn[S]>(this.keyOf(section, name));
  }

  get<Row extends StoredCall | StoredRace = StoredCall>(key: string): Row | null {
    const value = this.rows.get(key);
    return value === undefined ? null : rowOf<Row>(this.#call.context.keys, { key, value });
  }

  /** @throws KvError TOO_LARGE if the job has too many calls of `child`. */
  noteChild(name: string): void {
    const { childCallsMax } = QUEUE_LIMITS;
    if (this.#ofChildren.add(this.keyOf('steps', name)).size <= childCallsMax) return;
    const said = `a job has at most ${grouped(childCallsMax)} calls of child: use fanOut`;
    throw new KvError('TOO_LARGE', `${this.#call.context.keys.what}: ${said}`);
  }

  /** Makes room for a value. @throws KvError TOO_LARGE if the job has none. */
  reserve(key: string, value: string): void {
    // Each step has at most one such row, and its size is bounded.
    if (key.startsWith(this.keyOf('retries', ''))) return;
    const { checkpointsMax, checkpointBytesMax } = QUEUE_LIMITS;
    const size = Buffer.byteLength(value);
    this.bytes += size - (this.#sizes.get(key) ?? 0);
    if (!this.#sizes.has(key) && !this.#ofChildren.has(key)) this.#count++;
    this.#sizes.set(key, size);
    if (this.#count <= checkpointsMax && this.bytes <= checkpointBytesMax) return;
    const [count, bytes] = [checkpointsMax, checkpointBytesMax].map(grouped);
    const calls = 'steps, sleeps, waits and races';
    const most = `a job has at most ${count} ${calls}, of ${bytes} bytes together`;
    throw new KvError('TOO_LARGE', `${this.#call.context.keys.what}: ${most}: split the job`);
  }

  /** Stores rows together, by key. */
  async put(rows: Record<string, StoredCall | StoredRace>): Promise<void> {
    const puts = Object.entries(rows).map(([put, row]) => ({
      put,
      value: encode(this.#isRace(put) ? row : this.history.withContext(put, row)),
    }));
    for (const { put, value } of puts) this.reserve(put, value);
    await this.write(puts);
    for (const { put, value } of puts) this.rows.set(put, value);
  }

  /** False if a condition failed. @throws the reason of the abort if the job is lost. */
  async write(success: Step[], conditions: Condition[] = []): Promise<boolean> {
    const { context, taken, stop, checkFence } = this.#call;
    const { signal } = stop;
    const compares = [fenceOf(taken), ...conditions];
    const { succeeded } = await write({ ...context, signal }, { compares, success });
    if (!succeeded) await checkFence();
    signal.throwIfAborted();
    return succeeded;
  }

  #isRace(key: string): boolean {
    return key.startsWith(this.keyOf('races', ''));
  }

  /**
   * A lost job may have lost its rows too, and must not repeat their effects. Rows are deleted
   * together, so only a read that finds none needs a check of the fence after it.
   */
  async #load(): Promise<void> {
    const { context, taken, stop, scheduler, checkFence } = this.#call;
    // The inference for `Promise.race` keeps its timing.
    const expectsRows = context.options.removedSteps === 'any' && runsOf(taken.job) > 0;
    await Promise.all([this.#readRows(), expectsRows && checkFence()]);
    await (expectsRows && this.rows.size > 0 ? scheduler.turn() : checkFence());
    stop.signal.throwIfAborted();
    this.isLoaded = true;
  }

  async #readRows(): Promise<void> {
    const { context, taken, stop } = this.#call;
    const retries = this.keyOf('retries', '');
    const steps = this.keyOf('steps', '');
    const span = {
      prefix: context.keys.checkpointsOf(taken.job.id, null),
      from: this.keyOf('races', ''),
      to: afterFolder(steps),
    };
    const outcomes = [];
    for await (const entry of context.clerk.scan(span, withoutTimeout(stop.signal))) {
      const { key, value, modRevision } = entry;
      if (this.#isRace(key)) {
        this.reserve(key, value);
        this.rows.set(key, value);
        continue;
      }
      const row = { ...rowOf<StoredCall>(context.keys, entry), value: undefined };
      const stored = this.gaps.noteRow(key, row);
      if ('child' in stored) this.noteChild(key.slice(retries.length));
      this.reserve(key, value);
      this.rows.set(key, value);
      this.history.noteRow(key, stored);
      const hasEnded = stored.dueMs === undefined || ('isOver' in stored && stored.isOver);
      const isOutcome = hasEnded === true && !key.startsWith(retries);
      this.replay.noteRow(key, stored, isOutcome);
      if (isOutcome) outcomes.push({ key, modRevision, stored });
    }
    this.order.load(outcomes);
  }
}
