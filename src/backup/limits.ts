const MIB = 1024 * 1024;
const HOUR_MS = 3_600_000;

/** The version that this build writes, and the newest that it reads. */
export const ARCHIVE_VERSION = 1;
/** Part of the format: it bounds how far a segment can overlap the others. */
export const SEGMENT_ENTRIES_MAX = 100_000;
/** Size of one object after decompression. */
export const PLAIN_BYTES_MAX = 256 * MIB;
/** A replay flushes after this many bytes of entries or of rows. */
export const REPLAY_FLUSH_BYTES = 8 * MIB;
/** Bytes of a base that are parsed at once. */
export const LOAD_CHUNK_BYTES = 256 * 1024;
/** A running backup records a time every second. An older state may lack writes. */
export const MARK_INTERVAL_MS_MAX = 1_500;
/** The search for a second history replays this many bases: two days, or far less under load. */
export const FORK_BASES_MAX = 3;
export const KEYS_PER_PAGE = 256;
/** Pauses before each look for a new base, because some stores list new objects late. */
export const LISTING_PAUSES_MS = [0, 500, 2_000, 8_000];

/** A member drops a reader after 30 s without progress, so a part must be uploaded well before. */
export const PART_SIZES = { firstBytes: MIB, leastBytes: MIB / 4, uploadMs: 8_000 } as const;

/** Bounds of a running backup. */
export const RUN_LIMITS = {
  /** The first mark after this time ends a segment. That leaves a second of five for the upload. */
  segmentMs: 3_500,
  /** The same if there are only marks. */
  idleSegmentMs: 25_000,
  /** Before compression. */
  objectBytes: 4 * MIB,
  baseMs: 24 * HOUR_MS,
  /** A small state gets an early base only after this much log. */
  logBytesMin: 64 * MIB,
  /** Interval of the check that the newest base and its log are still there. */
  checkMs: 120_000,
  /** Interval of the deletion of old objects. */
  pruneMs: 6 * HOUR_MS,
  /** A base without a manifest counts as abandoned after this time. */
  abandonedMs: 24 * HOUR_MS,
  /** A receipt follows the first upload after this time. */
  receiptMs: 25_000,
  /** A cluster whose receipt is further behind the archive may run from older disks. */
  receiptLagMs: 60_000,
  /** A member's failure causes no warning for this long, because the member may only restart. */
  restartMs: 20_000,
  /** Pauses after failures double, up to their bound. */
  retryMs: 100,
  retryMsMax: 5_000,
  /** Each failed base costs a member work, and leaves parts behind. */
  baseRetryMs: 1_000,
  baseRetryMsMax: HOUR_MS / 6,
  /** A backup that stores nothing tells the cluster after this time, or after its timeout. */
  alertMs: 15_000,
  /** Interval at which a backup asks for the members, or looks for them after a failure. */
  membersMs: 10_000,
  /** Time for storing the last entries at the end. */
  stopMs: 10_000,
};

export type RunLimits = Readonly<typeof RUN_LIMITS>;
