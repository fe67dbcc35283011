import { createHash } from 'node:crypto';
import { backoffMs, type Clock, type Timer } from '../../io/index.ts';
import { type Deferred, deferred } from '../../lib/index.ts';
import { stopped } from './login-errors.ts';
import { LOGIN_LIMITS } from './login-limits.ts';
import { RecentMap } from './recent-map.ts';

/** A user name and an address. The failures of one such pair delay no other. */
export interface Visitor {
  readonly name: string;
  readonly remote: string;
}

interface Failures {
  count: number;
  lastMs: number;
  /** Earliest time of the next login attempt. */
  nextMs: number;
}

/** Delays logins after repeated wrong passwords. */
export class LoginDelays {
  readonly #clock: Clock;
  /** By a hash, because a name may be long, or a password in the wrong place. */
  readonly #failures = new RecentMap<string, Failures>(LOGIN_LIMITS.failuresMax);
  readonly #waiting = new Map<Deferred<void>, Timer>();
  #isClosed = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Resolves when the visitor may try a password: at once, unless it was wrong too often.
   * Rejects when the member is closed.
   * @returns 0 if admitted; otherwise the milliseconds to wait before another attempt
   */
  async admit(visitor: Visitor): Promise<number> {
    const failures = this.#lately(keyOf(visitor));
    if (failures === null || failures.count < LOGIN_LIMITS.freeFailuresMax) return 0;
    const nowMs = this.#clock.nowMs();
    const startMs = Math.max(nowMs, failures.nextMs);
    const waitMs = startMs - nowMs;
    if (waitMs > LOGIN_LIMITS.waitMsMax) return waitMs;
    // The next attempt waits for this one, whatever its outcome.
    failures.nextMs = startMs + delayMsAfter(failures.count);
    if (waitMs > 0) await this.#wait(waitMs);
    return 0;
  }

  /** The password was wrong. True: from now on this visitor is delayed. */
  failed(visitor: Visitor): boolean {
    const key = keyOf(visitor);
    const nowMs = this.#clock.nowMs();
    const failures = this.#lately(key) ?? { count: 0, lastMs: nowMs, nextMs: nowMs };
    failures.count++;
    failures.lastMs = nowMs;
    failures.nextMs = Math.max(failures.nextMs, nowMs + delayMsAfter(failures.count));
    this.#failures.set(key, failures);
    return failures.count === LOGIN_LIMITS.freeFailuresMax;
  }

  /** The password was right. */
  succeeded(visitor: Visitor): void {
    this.#failures.delete(keyOf(visitor));
  }

  /** Safe to call twice. */
  close(): void {
    this.#isClosed = true;
    for (const [waiting, timer] of this.#waiting) {
      timer.cancel();
      waiting.reject(stopped());
    }
    this.#waiting.clear();
  }

  async #wait(waitMs: number): Promise<void> {
    if (this.#isClosed) throw stopped();
    const waiting = deferred<void>();
    const timer = this.#clock.setTimer(waitMs, () => {
      this.#waiting.delete(waiting);
      waiting.resolve();
    });
    this.#waiting.set(waiting, timer);
    await waiting.promise;
  }

  #lately(key: string): Failures | null {
    const failures = this.#failures.get(key);
    if (failures === undefined) return null;
    return this.#clock.nowMs() - failures.lastMs < LOGIN_LIMITS.forgetMs ? failures : null;
  }
}

function delayMsAfter(failures: number): number {
  const further = failures - LOGIN_LIMITS.freeFailuresMax;
  if (further < 0) return 0;
  return backoffMs(further, { firstMs: LOGIN_LIMITS.delayMsMin, maxMs: LOGIN_LIMITS.delayMsMax });
}

function keyOf({ name, remote }: Visitor): string {
  return createHash('sha256').update(`${remote}\n${name}`).digest('base64');
}
