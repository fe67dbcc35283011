import { KvError } from '../../api/index.ts';
import { check, FUNCTION, grouped, NAME } from '../arguments.ts';
import { patiently } from '../holding.ts';
import { HandlerTx } from './handler-tx.ts';
import { QUEUE_LIMITS } from './limits.ts';
import type { Pacer } from './pacer.ts';
import { DELAY } from './rules.ts';
import { Postponement } from './setbacks.ts';
import type { CheckpointRun, Shift } from './shift.ts';
import { dueAfter, fenceOf } from './steps.ts';
import { checkpointOf, encode, jsonOf, type Located, orderOf, withField } from './stored.ts';

interface Call {
  readonly shift: Shift;
  readonly pacer: Pacer;
  readonly taken: Located;
  /** It has the handler's signal. */
  readonly stop: AbortController;
  /** Aborts that signal if the job is lost. */
  readonly checkFence: () => Promise<void>;
  /** Ends the call. */
  readonly suspend: (until: Postponement) => void;
}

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
  /** The stored values by key, with those that this call is storing. */
  #stored: Promise<Map<string, string>> | null = null;
  #bytes = 0;
  #running = 0;
  #onIdle: (() => void) | null = null;
  #sleeps: Sleep[] = [];
  #timer: NodeJS.Timeout | undefined;
  /** The handler's `tx` reads one revision. It is `stale` if a checkpoint may commit after that. */
  #view: 'none' | 'fixed' | 'read' | 'stale' = 'none';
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
    } finally {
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

  /** See `AroundRead`; for the handler's own `tx`. */
  async aroundRead<T>(read: () => Promise<T>, isOwn: boolean): Promise<T> {
    if (this.#running > 0) this.#view = 'stale';
    if (this.#view === 'stale' && !isOwn) throw this.#staleError('tx');
    if (!isOwn) this.#view = 'read';
    else if (this.#view === 'none') this.#view = 'fixed';
    return await this.#paced(read());
  }

  /** See `JobRun.checkpoint`. */
  async checkpoint<T>(name: string, work: (run: CheckpointRun) => T | Promise<T>): Promise<T> {
    const what = this.#claim('checkpoint', name);
    check(`${this.#call.shift.keys.what}: ${what}`, work, FUNCTION);
    if (this.#view === 'read') throw this.#staleError(what);
    if (this.#view === 'fixed') this.#view = 'stale';
    const { value } = await this.#once(name, async (run) => {
      const label = `${this.#call.shift.keys.what}: the value of ${what}`;
      const json = jsonOf(label, await work(run), QUEUE_LIMITS.valueBytesMax);
      return withField(encode({ atMs: Date.now() }), 'value', json);
    });
    return JSON.parse(value).value;
  }

  /** See `JobRun.sleep`. */
  async sleep(name: string, ms: number): Promise<void> {
    const { keys } = this.#call.shift;
    check(`${keys.what}: ${this.#claim('sleep', name)}`, ms, DELAY);
    const row = await this.#once(name, async () =>
      encode({ atMs: Date.now(), dueMs: dueAfter(ms) }),
    );
    const { dueMs = 0 } = checkpointOf(keys, row);
    if (dueMs <= Date.now()) return;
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
    check(`${this.#call.shift.keys.what}: ${kind}: name`, name, NAME);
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

  /** The stored row of this name. If there is none, `make` gives its value. */
  async #once(
    name: string,
    make: (run: CheckpointRun) => Promise<string>,
  ): Promise<{ key: string; value: string }> {
    const { shift, taken, stop, checkFence } = this.#call;
    const { signal } = stop;
    const order = orderOf(taken.entry.key);
    const prefix = shift.keys.checkpointsOf(taken.job.id, order);
    const key = prefix + name;
    this.#running++;
    try {
      this.#stored ??= this.#paced(this.#load(prefix));
      const stored = await this.#stored;
      const known = stored.get(key);
      if (known !== undefined) return { key, value: known };
      this.#reserve(stored, key, '');
      let runs = 0;
      const committing = shift.clerk.atomically(async (inner) => {
        if (runs++ > 0) await checkFence();
        signal.throwIfAborted();
        const tx = new HandlerTx(inner, (read) => this.#paced(read()));
        const value = await make({ tx: tx.shown, key: `${order}:${name}`, signal });
        tx.isOpen = false;
        this.#reserve(stored, key, value);
        inner.require(fenceOf(taken));
        inner.put(key, value);
        return value;
      }, patiently(signal));
      const value = await this.#paced(committing);
      this.hasProgress = true;
      return { key, value };
    } catch (error) {
      throw signal.aborted ? signal.reason : error;
    } finally {
      if (--this.#running === 0) this.#onIdle?.();
      this.#lookAfter(0);
    }
  }

  /** A lost job may have lost its checkpoints too, and must not repeat their effects. */
  async #load(prefix: string): Promise<Map<string, string>> {
    const { shift, stop, checkFence } = this.#call;
    const stored = new Map<string, string>();
    for await (const entry of shift.clerk.scan({ prefix }, patiently(stop.signal))) {
      checkpointOf(shift.keys, entry);
      this.#reserve(stored, entry.key, entry.value);
    }
    await checkFence();
    return stored;
  }

  /** @throws KvError TOO_LARGE if the job has no room for this value. */
  #reserve(stored: Map<string, string>, key: string, value: string): void {
    const { checkpointsMax, checkpointBytesMax } = QUEUE_LIMITS;
    this.#bytes += Buffer.byteLength(value) - Buffer.byteLength(stored.get(key) ?? '');
    if (stored.set(key, value).size <= checkpointsMax && this.#bytes <= checkpointBytesMax) return;
    const [count, bytes] = [checkpointsMax, checkpointBytesMax].map(grouped);
    const most = `${count} checkpoints and sleeps, of ${bytes} bytes together`;
    throw new KvError(
      'TOO_LARGE',
      `${this.#call.shift.keys.what}: a job has at most ${most}: split the job`,
    );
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
    } else if (this.#running > 0 || nowMs < first.staysUntilMs)
      this.#lookAfter(first.dueMs - nowMs);
    else this.#call.suspend(new Postponement(first.dueMs, first.name));
  }

  async #paced<T>(answer: Promise<T>): Promise<T> {
    const value = await answer;
    await this.#call.pacer.turn();
    return value;
  }

  #staleError(what: string): KvError {
    const advice = "read inside a checkpoint, or use the handler's tx only after the last one";
    return this.#invalid(`${what}: the handler's tx would miss a checkpoint's writes: ${advice}`);
  }

  #invalid(said: string): KvError {
    return new KvError('INVALID_ARGUMENT', `${this.#call.shift.keys.what}: ${said}`);
  }
}
