import { KvError } from '../../api/index.ts';
import { type Clock, setApplicationTimer, type Timer } from '../../io/index.ts';
import { type EitherSignal, eitherOf } from '../either-signal.ts';
import { CLERK_LIMITS } from '../limits.ts';

/**
 * The `waitMs` of one caller of a lock. It counts from the moment at which the lock is found busy,
 * so a short wait never refuses a free lock. Until then, it limits the silence of the cluster.
 */
export class WaitLimit {
  readonly #clock: Clock;
  readonly #what: string;
  readonly #waitMs: number;
  readonly #answerMs: number;
  readonly #late = new AbortController();
  readonly #either: EitherSignal;
  #timer: Timer;
  #isBusy = false;

  constructor(
    { clock, requestTimeoutMs }: { readonly clock: Clock; readonly requestTimeoutMs: number },
    caller: {
      readonly what: string;
      readonly waitMs: number;
      readonly signal: AbortSignal | undefined;
    },
  ) {
    this.#clock = clock;
    this.#what = caller.what;
    this.#waitMs = caller.waitMs;
    const { waitMs } = caller;
    const spareMs = waitMs === 0 ? requestTimeoutMs : waitMs + CLERK_LIMITS.waitSpareMs;
    this.#answerMs = Math.max(waitMs, Math.min(spareMs, requestTimeoutMs));
    this.#either = eitherOf(caller.signal, this.#late.signal);
    this.#timer = setApplicationTimer(clock, this.#answerMs, () => this.#late.abort());
  }

  /** Aborted by the caller's signal, or when the time is over. */
  get signal(): AbortSignal {
    return this.#either.signal;
  }

  /** True if the time, and not the caller, has ended the wait. */
  get isOver(): boolean {
    return this.#late.signal.aborted && this.signal.reason === this.#late.signal.reason;
  }

  /** The cluster has answered, but not yet told whether the lock is free. */
  heard(): void {
    if (this.#isBusy) return;
    this.#timer.cancel();
    this.#timer = setApplicationTimer(this.#clock, this.#answerMs, () => this.#late.abort());
  }

  /** Somebody else holds the lock. Only the first call counts. */
  foundBusy(): void {
    if (this.#isBusy) return;
    this.#isBusy = true;
    this.#timer.cancel();
    if (this.#waitMs === 0) this.#late.abort();
    else this.#timer = setApplicationTimer(this.#clock, this.#waitMs, () => this.#late.abort());
  }

  /** The code of its cause is CONFLICT or UNREACHABLE. `trouble`: the connection's last error. */
  errorOf(trouble: unknown): KvError {
    const said = `${this.#what}: not acquired within its waitMs of ${this.#waitMs}`;
    const isSilent = !this.#isBusy || trouble instanceof KvError;
    const last = trouble instanceof KvError ? `; last error: ${trouble.message}` : '';
    const why = isSilent ? `the cluster does not answer${last}` : 'it is busy';
    const cause = new KvError(isSilent ? 'UNREACHABLE' : 'CONFLICT', `${said}, because ${why}`);
    return new KvError('DEADLINE_NOT_APPLIED', cause.message, { cause });
  }

  close(): void {
    this.#timer.cancel();
    this.#either.release();
  }
}
