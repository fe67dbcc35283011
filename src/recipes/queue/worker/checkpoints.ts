import { AsyncLocalStorage } from 'node:async_hooks';
import { KvError } from '../../../api/index.ts';
import type { Transaction } from '../../../client/index.ts';
import { check, FUNCTION, NAME } from '../../arguments.ts';
import { checkpointOf, encode, jsonOf, orderOf, withField } from '../../format/index.ts';
import { withoutTimeout } from '../../holding.ts';
import { HandlerTx } from '../handler-tx.ts';
import { QUEUE_LIMITS } from '../limits.ts';
import { dueAfter, fenceOf } from '../moves.ts';
import { DELAY } from '../rules.ts';
import { type Call, CheckpointStore } from './checkpoint-store.ts';
import type { CheckpointRun } from './context.ts';
import { Postponement } from './failed-runs.ts';

/** The innermost checkpoint of the running code. It costs nothing before the first checkpoint. */
const inside = new AsyncLocalStorage<{ owner: Checkpoints; tx: HandlerTx; what: string }>();

interface Sleep {
  readonly name: string;
  readonly dueMs: number;
  /** The worker is not freed before this wall time. */
  readonly staysUntilMs: number;
  readonly wake: () => void;
}

/** The checkpoints and sleeps in one call of a handler. A handler without any reads nothing. */
export class Checkpoints {
  /** True once this call has stored one. */
  hasProgress = false;
  readonly #call: Call;
  #names: Set<string> | null = null;
  #store: CheckpointStore | null = null;
  /** Checkpoints, and the calls of the store that the handler may wait for. */
  #running = 0;
  #onIdle: (() => void) | null = null;
  #sleeps: Sleep[] = [];
  #timer: NodeJS.Timeout | undefined;
  /** The handler's `tx` reads one revision. It is `stale` if a checkpoint may commit after that. */
  #view: 'none' | 'fixed' | 'read' | 'stale' = 'none';
  #hasReturned = false;
  #isClosed = false;

  constructor(call: Call) {
    this.#call = call;
  }

  get isUsed(): boolean {
    return this.#names !== null;
  }

  /** Runs the handler, and waits until its running checkpoints are stored. */
  async after(handler: () => unknown): Promise<unknown> {
    try {
      return await handler();
    } catch (error) {
      this.#hasReturned = true;
      await this.#store?.forgetErrors(error);
      throw error;
    } finally {
      this.#hasReturned = true;
      if (this.#running > 0) {
        await new Promise<void>((resolve) => {
          this.#onIdle = resolve;
        });
      }
    }
  }

  /** Pending sleeps never settle after this, so no `catch` can swallow them. */
  close(): void {
    this.#isClosed = true;
    clearTimeout(this.#timer);
  }

  /** Wraps the transaction that completes the job. */
  handlerTx(inner: Transaction): HandlerTx {
    return new HandlerTx(
      inner,
      (read, isOwn) => this.#aroundRead(read, isOwn),
      (tx) => this.#checkUse(tx),
    );
  }

  /** See `JobRun.checkpoint`. */
  async checkpoint<T>(name: string, work: (run: CheckpointRun) => T | Promise<T>): Promise<T> {
    const what = this.#claim('checkpoint', name);
    check(`${this.#call.context.keys.what}: ${what}`, work, FUNCTION);
    if (this.#view === 'read') throw this.#staleError(what);
    if (this.#view === 'fixed') this.#view = 'stale';
    return await this.#withStore(async (store) => {
      const value = store.get(name)?.value ?? (await this.#commit(store, { name, what }, work));
      await store.deliver(name);
      return JSON.parse(value).value;
    });
  }

  /** See `JobRun.sleep`. */
  async sleep(name: string, ms: number): Promise<void> {
    const { keys } = this.#call.context;
    check(`${keys.what}: ${this.#claim('sleep', name)}`, ms, DELAY);
    const stored = await this.#withStore(async (store) => {
      const row = store.get(name);
      const found =
        row === null
          ? { atMs: Date.now(), dueMs: dueAfter(ms), isOver: false }
          : checkpointOf(keys, row);
      if (found.isOver === true) await store.deliver(name);
      if (row !== null) return found;
      await this.#surely(this.#goOn(store).then(() => store.put(name, encode(found))));
      this.hasProgress = true;
      return found;
    });
    if (stored.isOver === true) return;
    await this.#untilDue(name, stored.dueMs ?? 0);
    // This write gives the sleep's end its place among the checkpoints, as in a race with one.
    await this.#withStore(async (store) => {
      await this.#surely(store.put(name, encode({ ...stored, isOver: true })));
      await store.deliver(name);
    });
  }

  async #aroundRead<T>(read: () => Promise<T>, isOwn: boolean): Promise<T> {
    if (this.#view === 'stale' && !isOwn) throw this.#staleError('tx');
    if (!isOwn) this.#view = 'read';
    else if (this.#view === 'none') this.#view = 'fixed';
    return await this.#busy(this.#paced(read()));
  }

  /** A later run skips a finished checkpoint, and with it the writes to any other transaction. */
  #checkUse(tx: HandlerTx): void {
    const current = inside.getStore();
    if (current?.owner !== this || current.tx === tx) return;
    throw this.#invalid(`${current.what} uses an outer tx: take its own, as in ({ tx }) => …`);
  }

  async #untilDue(name: string, dueMs: number): Promise<void> {
    // A worker whose clock is ahead would wake the job again at once.
    const staysMs = this.#call.taken.job.sleep === name ? QUEUE_LIMITS.clockSkewMs : 0;
    await new Promise<void>((wake) => {
      this.#sleeps.push({ name, dueMs, staysUntilMs: Date.now() + staysMs, wake });
      this.#sleeps.sort((a, b) => a.dueMs - b.dueMs);
      this.#lookAfter(0);
    });
  }

  /** Returns the name for errors. */
  #claim(kind: string, name: string): string {
    check(`${this.#call.context.keys.what}: ${kind}: name`, name, NAME);
    const what = `${kind} ${JSON.stringify(name)}`;
    this.#call.stop.signal.throwIfAborted();
    if (this.#isClosed)
      throw this.#invalid(`${what} began after its handler ended: await all work`);
    this.#names ??= new Set();
    if (this.#names.has(name))
      throw this.#invalid(`${what}: this run has used the name already: add a counter to it`);
    this.#names.add(name);
    return what;
  }

  #withStore<T>(use: (store: CheckpointStore) => Promise<T>): Promise<T> {
    this.#store ??= new CheckpointStore(this.#call);
    const store = this.#store;
    return this.#busy(this.#surely(store.loaded).then(() => use(store)));
  }

  async #busy<T>(task: Promise<T>): Promise<T> {
    this.#running++;
    try {
      return await task;
    } finally {
      if (--this.#running === 0) this.#onIdle?.();
      this.#lookAfter(0);
    }
  }

  /** A failure of the store ends the run. A `catch` would take it for a failure of the work. */
  #surely<T>(task: Promise<T>): Promise<T> {
    return task.catch((error: unknown) => this.#end(error));
  }

  #end(error: unknown): never {
    const { stop, interrupt } = this.#call;
    stop.signal.throwIfAborted();
    if (!this.#isClosed) interrupt(error);
    throw error;
  }

  async #goOn(store: CheckpointStore): Promise<void> {
    if (!this.#hasReturned) await store.keepErrors();
  }

  /** Runs a new checkpoint, and returns its stored row. */
  async #commit(
    store: CheckpointStore,
    { name, what }: { name: string; what: string },
    work: (run: CheckpointRun) => unknown,
  ): Promise<string> {
    const { context, taken, stop, checkFence } = this.#call;
    const { signal } = stop;
    let [runs, isInWork] = [0, false];
    const attempt = async (inner: Transaction): Promise<string> => {
      if (runs++ > 0) await checkFence();
      signal.throwIfAborted();
      const tx = new HandlerTx(
        inner,
        (read) => this.#paced(read()),
        (own) => this.#checkUse(own),
      );
      const run = { tx: tx.shown, key: `${orderOf(taken.entry.key)}:${name}`, signal };
      isInWork = true;
      const returned = await inside.run({ owner: this, tx, what }, work, run);
      isInWork = false;
      const json = jsonOf(
        `${context.keys.what}: the value of ${what}`,
        returned,
        QUEUE_LIMITS.valueBytesMax,
      );
      tx.isOpen = false;
      const { key, value } = store.reserve(
        name,
        withField(encode({ atMs: Date.now() }), 'value', json),
      );
      inner.require(fenceOf(taken));
      inner.put(key, value);
      return value;
    };
    try {
      store.reserve(name, '');
      await this.#goOn(store);
      const value = await context.clerk.atomically(attempt, withoutTimeout(signal));
      this.hasProgress = true;
      return value;
    } catch (error) {
      if (!isInWork || signal.aborted) this.#end(error);
      await store.deliver(name);
      store.noteError(name, error);
      throw error;
    }
  }

  #lookAfter(delayMs: number): void {
    if (this.#isClosed || this.#sleeps.length === 0) return;
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#look(), Math.min(delayMs, QUEUE_LIMITS.clockSkewMs));
  }

  /** A sleep passes in the worker while checkpoints run, because one of them may wait for it. */
  #look(): void {
    const [first] = this.#sleeps;
    if (first === undefined) return;
    const nowMs = Date.now();
    if (first.dueMs <= nowMs) {
      this.#sleeps.shift()?.wake();
      this.#lookAfter(0);
    } else if (this.#running > 0 || this.#hasReturned || nowMs < first.staysUntilMs)
      this.#lookAfter(first.dueMs - nowMs);
    else this.#call.interrupt(new Postponement(first.dueMs, first.name));
  }

  async #paced<T>(answer: Promise<T>): Promise<T> {
    const value = await answer;
    await this.#call.scheduler.turn();
    return value;
  }

  #staleError(what: string): KvError {
    const advice = "read inside a checkpoint, or use the handler's tx only after the last one";
    return this.#invalid(`${what}: the handler's tx would miss a checkpoint's writes: ${advice}`);
  }

  #invalid(said: string): KvError {
    return new KvError('INVALID_ARGUMENT', `${this.#call.context.keys.what}: ${said}`);
  }
}
