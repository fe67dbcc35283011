/**
 * The keys and values of recipes, without I/O. No other folder parses them.
 * docs/internals/RECIPE-FORMAT.md describes the format, and ../golden has samples.
 *
 *   keys.ts      builds the keys of a queue
 *   values.ts    encodes and checks their values
 *   rows.ts      has the rows of a job's steps, waits and events
 *   fan-out.ts   builds the keys of a call of `fanOut`
 *   schedule.ts  builds the keys of the recipe `schedule`
 *   kinds.ts     parses any key, and has the table of their properties
 *
 * A job is always under exactly one of these keys:
 *
 *   add ──▶ line/GROUP/ORDER ──▶ ready/ORDER ──▶ taken/WORKER/ORDER ──▶ done (only id/ID stays)
 *                                  ▲    ▲              │       │
 *                                  │    later/DUE/ORDER ◀┘       ▼
 *                                  └──────── retry ─────── failed/ID
 *
 * `busy/GROUP` exists while a job of that group is ready, taken or waits for its next attempt.
 */
export {
  callOf,
  type FanOutKeys,
  fanOutKeys,
  fanOutOrder,
  fanOutStates,
  indexName,
} from './fan-out.ts';
export {
  afterFolder,
  FOREIGN,
  GUARDS,
  type GuardKind,
  guardName,
  Keys,
  NEVER_MS,
  orderOf,
  placeFor,
  placeOf,
  priorityOf,
  QUEUES,
  rankOf,
  SECTIONS,
  type Section,
  unescaped,
  unreadable,
  WORKER_NAME_ENDS,
} from './keys.ts';
export {
  isDone,
  KEY_KINDS,
  kindOf,
  nameOf,
  parseKey,
  recipeOf,
  riskOf,
} from './kinds.ts';
export {
  attemptsOf,
  endOf,
  type RowIn,
  rowOf,
  type StoredAttempts,
  type StoredCall,
  type StoredDecision,
  type StoredEvent,
  type StoredOutcome,
  type StoredRace,
  type StoredTimerWin,
  type StoredWait,
  startOf,
  storedEventOf,
  storedValueOf,
  storedWaitOf,
} from './rows.ts';
export { isFarAhead, scheduleKeys } from './schedule.ts';
export {
  cancelledFromOf,
  countsOf,
  encode,
  failedStatus,
  failureOf,
  fanOutOf,
  type GroupLimit,
  historyOf,
  idleMarkOf,
  ifReadable,
  type JobAddress,
  type JobStatus,
  jobOf,
  type Located,
  longRunsOf,
  offsetOf,
  pendingStatus,
  pointedIdOf,
  processOf,
  type QueueSettings,
  rateOf,
  runsOf,
  STORED_NAMES_MAX,
  type StoredEnd,
  type StoredEntry,
  type StoredFailure,
  type StoredFanOut,
  type StoredHistory,
  type StoredIdleMark,
  type StoredJob,
  type StoredRate,
  type StoredRun,
  type StoredSchedule,
  scheduleOf,
  settingsOf,
  statusFor,
  statusOf,
  stoppingOf,
  storedStatusOf,
  storedWorkerOf,
  type Take,
  type Whereabouts,
  withField,
} from './values.ts';
