/** A seed failed. The message tells its story, and `cause` is the application's own error. */
export class SimulationError extends Error {
  /** Set QUORATE_SEED to it, to repeat the failure. */
  readonly seed: number;
  /** Path of the timeline page; null if none was written. */
  readonly timeline: string | null;

  constructor(
    message: string,
    { seed, timeline, ...options }: { seed: number; timeline: string | null; cause?: unknown },
  ) {
    super(message, options);
    this.name = 'SimulationError';
    this.seed = seed;
    this.timeline = timeline;
  }
}
