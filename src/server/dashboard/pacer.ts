import { GrpcError } from '../../grpc/index.ts';
import type { Clock } from '../../io/index.ts';
import { DASHBOARD_LIMITS } from './limits.ts';

/** A long read. The state may change at each `yield`, so no cursor or view may outlive one. */
export type Scan<Result> = Generator<void, Result, void>;

const REST_MS = 3;
/** A busy member's rests last longer. Its slices grow with them, or scans would starve. */
const SLICE_PER_REST = 0.05;
const SLICE_MS_MAX = 2;

/** Runs all scans in turn, in short slices with rests between them, so that writes hardly wait. */
export class Pacer {
  readonly #clock: Pick<Clock, 'nowMs' | 'setTimer'>;
  /** Each runs one slice, and returns true when its scan has ended. */
  readonly #slices: ((endMs: number) => boolean)[] = [];

  constructor(clock: Pick<Clock, 'nowMs' | 'setTimer'>) {
    this.#clock = clock;
  }

  /** @param isWanted the scan is cancelled once this returns false */
  run<Result>(scan: Scan<Result>, isWanted: () => boolean): Promise<Result> {
    const { scansMax } = DASHBOARD_LIMITS;
    return new Promise((resolve, reject) => {
      if (this.#slices.length >= scansMax) {
        throw new GrpcError('RESOURCE_EXHAUSTED', `${scansMax} reads are waiting: try again later`);
      }
      this.#slices.push((endMs) => {
        try {
          if (!isWanted()) throw new GrpcError('CANCELLED', 'the viewer has left');
          let step = scan.next();
          while (!step.done && this.#clock.nowMs() < endMs) step = scan.next();
          if (!step.done) return false;
          resolve(step.value);
        } catch (error) {
          reject(error);
        }
        return true;
      });
      if (this.#slices.length === 1) this.#schedule();
    });
  }

  #schedule(): void {
    const startMs = this.#clock.nowMs();
    this.#clock.setTimer(REST_MS, () => {
      const nowMs = this.#clock.nowMs();
      const endMs = nowMs + Math.min(SLICE_MS_MAX, (nowMs - startMs) * SLICE_PER_REST);
      const slice = this.#slices.shift();
      if (slice !== undefined && !slice(endMs)) this.#slices.push(slice);
      if (this.#slices.length > 0) this.#schedule();
    });
  }
}
