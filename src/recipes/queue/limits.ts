/** Bounds and defaults of the queue. */
export const QUEUE_LIMITS = {
  /** Default life of a finished job's id and result. They are live data, and fill the quota. */
  keepMs: 10 * 60_000,
  /** Bytes of a job's data or result as JSON. On etcd, a job and a full `move` share 1.5 MiB. */
  valueBytesMax: 256 * 1024,
  progressBytesMax: 4 * 1024,
  /** A stored error message is cut to this length. */
  errorCharactersMax: 1_000,
  /** Default number of attempts. */
  attempts: 5,
  /** Default pause after the first failed attempt, and default bound of its doubling. */
  backoffMs: 1_000,
  backoffMsMax: 5 * 60_000,
  /** A pause is longer by a random share up to this, so that jobs which failed together part. */
  jitterShare: 0.25,
  /** Default time for running handlers after a stop. Kubernetes kills a process after 30 s. */
  graceMs: 20_000,
  concurrencyMax: 10_000,
  /** Jobs that one command moves. A clerk on etcd moves at most 62 keys. */
  movedJobsMax: 60,
  /** Pause before a worker that lost its lease registers again. */
  restartPauseMs: 100,
  /** Default and largest number of failed jobs in one answer. */
  listedJobs: 100,
  listedJobsMax: 10_000,
} as const;
