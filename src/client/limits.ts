/** Every bound of the client in one place. Times are milliseconds of the monotonic clock. */
export const CLERK_LIMITS = {
  /** How long a call waits for its answer unless it says otherwise. */
  requestTimeoutMs: 5_000,
  /** Largest timeout a timer can carry. */
  timeoutMsMax: 2 ** 31 - 1,
  /** Idle life asked for an anonymous session: it is forgotten soon after its clerk. */
  anonymousTtlMs: 5 * 60_000,
  /** Idle life asked for a named session: it must outlive a restart of its application. */
  namedTtlMs: 24 * 60 * 60_000,

  /** Commands with a seq and without an answer; the server keeps at least so many answers. */
  windowRequestsMax: 4_096,
  /** Bytes of keys and values in that window; one command always fits. */
  windowBytesMax: 8 * 1024 * 1024,
  /** Bytes of requests in one message; a single request may exceed it. */
  messageBytesMax: 64 * 1024,
  /** Bytes after which a clerk asks whether they have arrived: a slow link shows that it moves. */
  pieceBytes: 32 * 1024,
  /** Bytes on their way to the member; what is beyond stays in the clerk, in order. */
  unsentBytesMax: 512 * 1024,
  /** Commands waiting for room in the window. */
  queueRequestsMax: 100_000,
  queueBytesMax: 256 * 1024 * 1024,
  /** Reads sent and not answered. */
  readsInFlightMax: 1_024,
  /** Watches that wait for news at a member. */
  pollsInFlightMax: 8_192,
  /** Reads whose callers wait, sent or not; the same for watches. */
  readsQueueMax: 100_000,
  /** A watch without news asks again so often, which also says how far it is. */
  watchWaitMs: 5_000,
  /** A held lease is kept alive so many times in its life: it survives the loss of all but one. */
  keepAlivesPerLife: 3,
  /** Time to live of the lease under a lock or a candidacy unless it says otherwise (as etcd). */
  leaseTtlMs: 60_000,
  /** With seqs given by the caller, so many answers stay unacknowledged for a repetition. */
  explicitSeqKept: 64,
  /** Given-up commands whose end is remembered for `resolve`. */
  endingsKept: 1_024,
  /** Keys that `scan` asks for at a time. */
  pageKeysMax: 2_000,
  /** Default and least time without word from the cluster after which a followed map is stale. */
  staleAfterMs: 10_000,
  staleAfterMsMin: 100,
  /** How long an optimistic transaction is retried by default, and its longest pause. */
  retryForMs: 30_000,
  conflictPauseMsMax: 1_000,
  /** A key with `ttlMs` outlives it by at most one of so many parts. */
  expiryStepsPerLife: 32,
  /** The cluster grants no shorter lease. */
  expiryTtlMsMin: 2_000,
  /** Keys that share a lease. They are deleted in one command. */
  expiryKeysPerLeaseMax: 1_000,
  /** Shared leases that a clerk remembers. */
  expiriesKept: 4_096,

  /** Members known at once, those learnt from hints included. */
  endpointsMax: 64,
  /** Each step from opening a channel to its hello; doubles with each third silence in a row. */
  connectTimeoutMs: 500,
  /**
   * Requests in flight, and no byte of a request arrives there nor of an answer here: the member is
   * given up; doubles likewise.
   */
  attemptTimeoutMs: 1_000,
  /** Silences in a row that double the two above, and how often that may happen. */
  silencesPerDoubling: 3,
  patienceDoublingsMax: 2,
  /** Pause before the second try in a row; doubles with each further one. The first has none. */
  backoffFirstMs: 10,
  /** Longest pause at first: what the client adds to a failover. */
  backoffMaxMs: 150,
  /** While the cluster stays away, the longest pause is this share of the time … */
  backoffShareOfOutage: 1 / 8,
  /** … up to this while a caller with a deadline waits … */
  backoffAwayMaxMs: 1_000,
  /** … and up to this for watches, and for places of given-up commands. */
  backoffIdleMaxMs: 4_000,
  /** Leader hints followed at once before one counts as a failure: members may disagree. */
  hintsInRowMax: 3,
  /** A member that failed is tried after all others for so long. */
  failedRecentlyMs: 1_000,
  /** Best-effort end of an anonymous session when the clerk is closed. */
  closeTimeoutMs: 500,

  /** How long a member may take for a login: after wrong passwords it waits up to 10 seconds. */
  loginTimeoutMs: 12_000,
  /** Meanwhile its caller is told so often that the member is there. */
  loginBeatMs: 250,
  /** Refused tokens in a row after which the callers are told, instead of another login. */
  loginsInRowMax: 3,
  /** After a password stopped working, a function may take so long to give the new one. */
  passwordChangeMs: 10_000,

  /** HTTP/2 PING on a connection, and how long its answer may take. */
  pingIntervalMs: 5_000,
  pingTimeoutMs: 2_000,
  /** Flow-control window offered to the server, bytes. */
  receiveWindowBytes: 16 * 1024 * 1024,
  /**
   * The same for snapshots. A member drops a reader without progress for 30 s, and sees progress
   * only when a whole window was taken: the smaller it is, the slower a reader may be.
   */
  snapshotWindowBytes: 1024 * 1024,
  /** Snapshot bytes that came and were not taken; beyond, nothing more is read for now. */
  snapshotWaitingBytesMax: 1024 * 1024,
} as const;
