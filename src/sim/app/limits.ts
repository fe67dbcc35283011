/** Bounds and defaults of simulated applications. Times are virtual. */
export const APP_LIMITS = {
  seeds: 20,
  seedsMax: 1_000_000,
  seedMax: 2 ** 32 - 1,
  processesMax: 100,
  /** Default time for which faults go on. It must exceed the default lease by far. */
  faultsMs: 30_000,
  /** The same for aimed faults, if the work goes on for `overtimeMs` after its signal. */
  longFaultsMs: 180_000,
  overtimeMs: 5_000,
  /** Runs with an aimed fault that each seed adds to its random one. */
  pointsPerSeed: 2,
  /** With the default seeds, further ones run only their points, up to this seed. */
  aimedSeedsMax: 250,
  /** They also strike so many later calls of a kind whose first call they have struck. */
  repeatsMax: 80,
  /** Kinds of waits that occur only after a fault, and get a second one. */
  recoveryKindsMax: 20,
  wallSkewMsMax: 5_000,
  /** A run lasts until each schedule has run for so many due times. */
  scheduledRuns: 3,
  /** A process that is asked to stop is killed after this time, as in Kubernetes. */
  stopGraceMs: 30_000,
  /** In a downtime, no process runs for so long. That outlasts a job's generated id. */
  downtimeMs: 900_000,
  /** Bounds of the wait for unfinished jobs: its time, its events, and its skips of time. */
  drainMsMax: 1_800_000,
  drainEventsMax: 200_000,
  skipsMax: 40,
  /** That time, if the jobs have not ended even without faults. */
  shortDrainMs: 30_000,
  /** A check that fails while processes were still at work is tried again with so much more. */
  extraMs: 120_000,
  /** Default time between the last fault and the abort of `signal`. */
  calmMs: 5_000,
  /** Longest `faultsMs` and `calmMs`. */
  phaseMsMax: 24 * 60 * 60_000,
  /** Time for `setup`, for `check`, and for the processes to return after the abort. */
  endsWithinMs: 300_000,
  /** The supervisor waits so long before it restarts a process that threw a `KvError`. */
  restartMs: 200,
  /** The real event loop gets a turn this often, so a test runner's timeout can fire. */
  sliceMs: 1_000,
  /** Events that the search for the needed faults may spend. A count keeps it repeatable. */
  shorteningEventsMax: 150_000,
  /** Lines of a failure's story. Its faults are always shown. */
  storyLinesMax: 24,
  /** Characters of a key or value in a story. */
  shownCharactersMax: 40,
  /** Longest step of a test's clock: 100 years. */
  advanceMsMax: 36_500 * 24 * 60 * 60_000,
  /** The member of a test sleeps at most so long at once. */
  skipMsMax: 30 * 24 * 60 * 60_000,
  /** Real time that a test may wait with nothing virtual pending, and the same after real I/O. */
  idleWaitMs: 1_000,
  realIoWaitMs: 60_000,
} as const;
