import { Violation } from '../../../world/violation.ts';
import type { World } from '../../../world/world.ts';

/** Wall times are whole milliseconds. */
const ROUNDING_MS = 2;
/** A worker notices a wrong clock within three seconds. The rest is for its requests. */
const LATE_MS_MAX = 5_000;

/** The times between which something is due. They differ if it depends on a call or on jitter. */
interface Due {
  readonly fromMs: number;
  readonly toMs: number;
}

/** Judges the starts of jobs, steps and wakings by the world's time, which no process can read. */
export class TimeJudge {
  readonly #world: World;
  /** The most by which two readings of the applications' clocks can be wrong against each other. */
  readonly #spreadMs: number;
  readonly #open = new Map<string, Due>();
  /** The cluster may have had no leader until then. */
  #excusedUntilMs = 0;
  starts = 0;

  constructor(world: World, spreadMs: number) {
    this.#world = world;
    this.#spreadMs = spreadMs;
  }

  get isSettled(): boolean {
    return this.#open.size === 0;
  }

  /** Call it right before a delay is given. It replaces an earlier time of the same name. */
  expect(name: string, delayMs: number, longestMs = delayMs): void {
    const { nowMs } = this.#world;
    this.#open.set(name, { fromMs: nowMs + delayMs, toMs: nowMs + longestMs });
  }

  /** The delay may begin again now. */
  prolong(name: string, delayMs: number): void {
    const due = this.#open.get(name);
    if (due !== undefined) this.#open.set(name, { ...due, toMs: this.#world.nowMs + delayMs });
  }

  /** Call it when the code after that delay begins. A repeated start says nothing of clocks. */
  start(name: string): void {
    const due = this.#open.get(name);
    if (due === undefined) return;
    this.check();
    this.#open.delete(name);
    this.starts++;
    const earlyMs = Math.round(due.fromMs - this.#world.nowMs);
    if (earlyMs > this.#spreadMs + ROUNDING_MS)
      this.#world.stop(new Violation('no job starts early', `${name}: by ${earlyMs} ms`));
  }

  excuse(durationMs: number): void {
    this.#excusedUntilMs = Math.max(this.#excusedUntilMs, this.#world.nowMs + durationMs);
  }

  check(): void {
    for (const [name, { toMs }] of this.#open) {
      const lateMs = Math.round(this.#world.nowMs - Math.max(toMs, this.#excusedUntilMs));
      if (lateMs > this.#spreadMs + LATE_MS_MAX)
        this.#world.stop(new Violation('no job is held back', `${name}: for ${lateMs} ms`));
    }
  }
}
