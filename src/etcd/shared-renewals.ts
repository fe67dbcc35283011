import type { Clock } from '../io/index.ts';

/*
 * A log entry costs a sync and several messages on every member, which is far more than one more
 * command in it. So a member lets frequent keep-alives wait, and sends them together.
 *
 * The wait must end no lease. A client may renew its leases one after the other, and the waits
 * would then add up. Only its stream shows that. So a keep-alive waits only if its stream was
 * quiet, has renewed this lease before, and knows no lease that has used half of its time.
 */

export const RENEWAL_LIMITS = {
  /** Keep-alives that may wait start at most one entry in this time, at each member. */
  pauseMs: 250,
  /** A request that follows an answer sooner may have waited for it. */
  quietMs: 500,
  /** A shorter lease needs its time for a change of the leader. */
  ttlMsMin: 5_000,
  /** A stream with more leases renews many at once, and never waits. */
  leasesMax: 64,
} as const;

/** The keep-alives that wait at one member. */
export class RenewalBatch {
  #release: Promise<void> | null = null;
  #pauseEndMs = Number.NEGATIVE_INFINITY;

  /** Null if the keep-alive can go at once, because none has gone recently. */
  join(clock: Pick<Clock, 'nowMs' | 'setTimer'>): Promise<void> | null {
    const waitMs = Math.ceil(this.#pauseEndMs - clock.nowMs());
    const startPause = (): void => {
      this.#pauseEndMs = clock.nowMs() + RENEWAL_LIMITS.pauseMs;
    };
    if (this.#release === null && waitMs <= 0) startPause();
    else {
      this.#release ??= new Promise((resolve) => {
        clock.setTimer(waitMs, () => {
          this.#release = null;
          startPause();
          resolve();
        });
      });
    }
    return this.#release;
  }
}

/** The leases that one stream has renewed. */
export class StreamLeases {
  /** Null once they were too many. */
  #leases: Map<bigint, { readonly askedMs: number; readonly ttlMs: number }> | null = new Map();
  #answeredMs = Number.NEGATIVE_INFINITY;

  mayWait(lease: bigint, nowMs: number): boolean {
    const { quietMs, ttlMsMin } = RENEWAL_LIMITS;
    if (nowMs - this.#answeredMs < quietMs || this.#leases === null) return false;
    for (const [id, { askedMs, ttlMs }] of this.#leases) {
      if (nowMs - askedMs > ttlMs) this.#leases.delete(id);
      else if (ttlMs < ttlMsMin || nowMs - askedMs > ttlMs / 2) return false;
    }
    return this.#leases.has(lease);
  }

  /** `ttlMs` is 0 for a lease that is gone. */
  noteAnswer(lease: bigint, renewal: { askedMs: number; ttlMs: number }, nowMs: number): void {
    this.#answeredMs = nowMs;
    this.#leases?.set(lease, renewal);
    if ((this.#leases?.size ?? 0) > RENEWAL_LIMITS.leasesMax) this.#leases = null;
  }
}
