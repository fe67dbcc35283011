import type { StoredFailure } from '../format/index.ts';
import type { JobState } from '../records/lookup.ts';

/* The state machine of a job. moves.ts has a function for each row, and checks it against this. */

/** `none`: the queue does not know the job. */
export type State = JobState | 'none';

export interface Transition {
  readonly from: readonly State[];
  readonly to: readonly State[];
  /**
   * The condition that lets the move happen at most once.
   * - `revision`: the job's key is unchanged since it was read.
   * - `key`: the store moves the key only if it exists, and keeps its value.
   * - `id`: the job's id is free.
   */
  readonly fence: 'revision' | 'key' | 'id';
  /** The fields that it may give a new value. A job also leaves its lane when it is delayed. */
  readonly sets: readonly (keyof StoredFailure)[];
  /** The fields that it removes, unless it sets them. */
  readonly clears: readonly (keyof StoredFailure)[];
}

const QUEUED = ['ready', 'waiting', 'delayed'] as const;
const PENDING = [...QUEUED, 'running'] as const;
const READY_OR_DELAYED = ['ready', 'delayed'] as const;

const SUSPENSION = ['sleep', 'retryingStep', 'waitsFor', 'suspendedBy'] as const;
const FAILURE = ['order', 'failedMs', 'failedSteps', 'cleanUp'] as const;
const DEFERRAL = ['deferrals', 'after'] as const;
const ERROR = ['error', 'stack', 'errorFields', 'errorMs'] as const;
const FAILED_RUN = ['hasSeparateData', ...ERROR] as const;
const COUNTERS = ['attempts', 'deaths', 'excuses'] as const;
const KEPT = ['keepMs', 'keepHistory', 'given'] as const;
const OPTIONS = ['name', 'policy', 'trace', 'priority', 'limit', ...KEPT] as const;
/** `changePriority` uses these rows too. */
const REPLACED = {
  sets: [...OPTIONS, 'dueMs', 'isReplaced', 'deferrals', 'data', 'error'],
  clears: [],
} as const;
const SAME_FIELDS = { sets: [], clears: [] } as const;

/** These changes precede each move of a job whose handler was called. */
export const END_OF_RUN = {
  sets: ['dueMs', 'runs', 'rechecks', 'error', 'progress', ...COUNTERS],
  clears: [...SUSPENSION, ...DEFERRAL],
} as const;

export const TRANSITIONS = {
  add: { from: ['none'], to: QUEUED, fence: 'id', ...SAME_FIELDS },
  replace: { from: READY_OR_DELAYED, to: READY_OR_DELAYED, fence: 'revision', ...REPLACED },
  replaceInLine: { from: ['waiting'], to: ['waiting'], fence: 'revision', ...REPLACED },
  advance: { from: ['waiting'], to: ['ready'], fence: 'key', ...SAME_FIELDS },
  changeLane: { from: ['waiting'], to: ['ready'], fence: 'revision', sets: ['group'], clears: [] },
  promote: { from: ['delayed'], to: ['ready'], fence: 'key', ...SAME_FIELDS },
  wake: {
    from: ['delayed'],
    to: READY_OR_DELAYED,
    fence: 'revision',
    sets: ['dueMs', 'lingerMs', 'rechecks', 'error'],
    clears: [...SUSPENSION, 'aloneIn'],
  },
  wakeSuccessor: {
    from: ['delayed'],
    to: READY_OR_DELAYED,
    fence: 'revision',
    sets: ['dueMs'],
    clears: [...SUSPENSION, ...DEFERRAL],
  },
  take: { from: ['ready'], to: ['running'], fence: 'key', ...SAME_FIELDS },
  giveBack: { from: ['running'], to: ['ready'], fence: 'key', ...SAME_FIELDS },
  putBack: {
    from: ['running'],
    to: READY_OR_DELAYED,
    fence: 'revision',
    sets: ['dueMs', 'deaths', 'isReplaced'],
    clears: ['aloneIn'],
  },
  isolate: { from: ['running'], to: ['running'], fence: 'revision', sets: ['aloneIn'], clears: [] },
  yieldLane: {
    from: ['ready', 'running'],
    to: ['waiting'],
    fence: 'revision',
    sets: [],
    clears: ['aloneIn'],
  },
  enterLane: {
    from: ['delayed', 'running'],
    to: ['ready', 'waiting'],
    fence: 'revision',
    sets: ['dueMs', 'group', 'error'],
    clears: SUSPENSION,
  },
  defer: {
    from: ['delayed', 'running'],
    to: ['delayed'],
    fence: 'revision',
    sets: ['dueMs', 'deferrals', 'after', 'error'],
    clears: [...SUSPENSION, 'aloneIn'],
  },
  suspend: {
    from: ['running'],
    to: READY_OR_DELAYED,
    fence: 'revision',
    sets: ['dueMs', 'progress', 'lingerMs', 'hasSeparateData', ...SUSPENSION, ...COUNTERS],
    clears: ['aloneIn'],
  },
  backOff: {
    from: ['running'],
    to: READY_OR_DELAYED,
    fence: 'revision',
    sets: ['dueMs', ...FAILED_RUN, ...COUNTERS],
    clears: ['aloneIn'],
  },
  complete: { from: ['running'], to: ['done'], fence: 'revision', ...SAME_FIELDS },
  fail: {
    from: ['running'],
    to: ['failed'],
    fence: 'revision',
    sets: [...FAILURE, ...FAILED_RUN, ...COUNTERS],
    clears: ['dueMs'],
  },
  reschedule: {
    from: READY_OR_DELAYED,
    to: READY_OR_DELAYED,
    fence: 'revision',
    sets: ['dueMs'],
    clears: ['aloneIn'],
  },
  retry: {
    from: ['failed'],
    to: ['ready', 'waiting'],
    fence: 'revision',
    sets: ['dueMs', 'attempts', 'runs'],
    clears: [...FAILURE, 'progress', 'excuses', 'aloneIn', ...SUSPENSION, ...ERROR],
  },
  cancel: { from: PENDING, to: ['cancelled'], fence: 'revision', ...SAME_FIELDS },
  /** The store does this by itself for a done or cancelled job, after `keepMs`. */
  remove: {
    from: ['failed', 'done', 'cancelled'],
    to: ['none'],
    fence: 'revision',
    ...SAME_FIELDS,
  },
  reorder: { from: PENDING, to: ['ready', 'waiting'], fence: 'key', ...SAME_FIELDS },
  restore: {
    from: ['none'],
    to: [...QUEUED, 'failed'],
    fence: 'id',
    sets: [],
    clears: ['dueMs', ...SUSPENSION],
  },
} as const satisfies Record<string, Transition>;

export type TransitionName = keyof typeof TRANSITIONS;
