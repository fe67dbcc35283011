/** The bounds of the queue's steps. The state machine applies them, so a change needs a level. */
export const JOB_LIMITS = {
  /** Moves and read ids of one transaction, in all its branches. */
  movesMax: 1_000,
  /** Bytes of an id, a key, a group, a deduplication key, or the name of an event. */
  nameBytesMax: 4_096,
  /** A root leaves room for an id, a key and a name in one ordinary key. */
  rootBytesMax: 48 * 1024,
  /** Bytes of a status, a body, the data of a job, or an event, also under raised limits. */
  valueBytesMax: 1024 * 1024,
  priorityMax: 9_999_999,
  /** Any time or duration in milliseconds. It includes the year 9999. */
  timeMsMax: 2 ** 48 - 2 ** 44,
  /** Names of events that one job awaits. */
  awaitsMax: 32,
  /** Jobs of one take, of one page, and of one tick. */
  jobsMax: 1_000,
  /** The same for all those of one transaction. */
  jobsPerTxnMax: 4_000,
  /** A take or a page ends with the job that reaches so many bytes. */
  pageBytes: 1024 * 1024,
  /** The keys of steps that the takes of one transaction bring. They also have `pageBytes`. */
  stepRowsMax: 1_000,
  /** A tick ends when it has read and written so many bytes of rows, or its journal has them. */
  tickBytes: 1024 * 1024,
  /** The same for a transaction, which is then refused. It keeps those rows in memory. */
  rowBytesMax: 64 * 1024 * 1024,
  /** The changes of one transaction in one queue. */
  journalBytesMax: 4 * 1024 * 1024,
  /**
   * Their number stays so far below the limit of a transaction's operations. A listener can then
   * store each change of a commit, and its own position, in one transaction.
   */
  listenerWrites: 2,
  /** Droppable jobs that are done within so much log time have the same age. */
  dropUnitMs: 60_000,
  /** A queue removes itself when it has been empty for so much log time. */
  idleMs: 5_000,
} as const;
