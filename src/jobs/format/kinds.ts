import { utf8String } from '../../lib/index.ts';
import { NAME, segment } from '../../work/index.ts';
import { type Keys, QUEUES, unescaped } from './keys.ts';

/*
 * Recognises the keys of recipes, below any namespace. Name and value must both fit, because
 * applications may use such names too. docs/internals/RECIPE-FORMAT.md has the formats.
 */

/** The properties of one folder of a queue. */
interface KeyKind {
  /** The state of the job that such a key holds; null if it holds none. */
  readonly state: 'ready' | 'waiting' | 'delayed' | 'running' | 'failed' | null;
  /** The start of its value. */
  readonly value: RegExp;
  /**
   * The treatment of a deleted key by `undo`.
   * - `requeue`: the job returns, unless it has moved on.
   * - `withJob`: the key returns, unless its job has ended.
   * - `restore`: the key returns, unless it was written again.
   * - `ifNotAlone`: the key returns if other keys were deleted with it.
   * - `repair`: the groups of its queue are put in order.
   */
  readonly undo: 'requeue' | 'withJob' | 'restore' | 'ifNotAlone' | 'repair' | 'never';
}

const FOLDERS = [
  'busy',
  'cancelled',
  'checkpoint',
  'control',
  'failed',
  'id',
  'later-notice',
  'later',
  'line',
  'ready',
  'taken',
  'worker',
] as const;
type Folder = (typeof FOLDERS)[number];

const JOB = { value: /^\{"v":\d+,"id":/, undo: 'requeue' } as const;

export const KEY_KINDS: Readonly<Record<Folder, KeyKind>> = {
  ready: { ...JOB, state: 'ready' },
  line: { ...JOB, state: 'waiting' },
  later: { ...JOB, state: 'delayed' },
  failed: { ...JOB, state: 'failed' },
  taken: { ...JOB, state: 'running' },
  id: { state: null, value: /^\{"v":\d+,"state":/, undo: 'restore' },
  busy: { state: null, value: /^\{"v":\d+\}$/, undo: 'repair' },
  // A returning mark would look like the cancel of a newer job with that id.
  cancelled: { state: null, value: /^\{"v":\d+,"cancelledFrom":/, undo: 'never' },
  checkpoint: {
    state: null,
    value: /^\{"v":\d+,"atMs":/,
    undo: 'withJob',
  },
  // A returning job that waits for events becomes ready, so it needs no notice.
  'later-notice': {
    state: null,
    value: /^\{"v":\d+,"sentMs":/,
    undo: 'never',
  },
  control: {
    state: null,
    value: /^\{"v":\d+,"(pausedMs|takes|runs|group|suspendedMs|jobId|nextMs|settings|offset)":/,
    undo: 'ifNotAlone',
  },
  worker: {
    state: null,
    value: /^\{"v":\d+,"holder":/,
    undo: 'never',
  },
};

/** A key that records work. Its old value would repeat that work, or break a queue. */
type RecipeKey =
  | { readonly kind: keyof typeof OTHER_VALUES }
  | {
      readonly kind: Folder;
      /** The prefix of all keys of its queue. */
      readonly root: string;
      readonly namespace: string;
      readonly name: string;
      /** The key after its folder. */
      readonly rest: string;
    };

const OF_QUEUE = new RegExp(`${QUEUES}([^/]+)/(${FOLDERS.join('|')})/`);
const OTHER_VALUES = {
  answer: /^\{"state":"done","(answer|fingerprint)":/,
  lastRun: /^\d{4}-\d\d-\d\dT[\d:.]{12}Z$/,
};
const HEAD_BYTES = 40;

/** The recipe that a key's name suggests; null for none. */
export function parseKey(key: string | Uint8Array): RecipeKey | null {
  const text = typeof key === 'string' ? key : (utf8String(key) ?? '');
  const found = OF_QUEUE.exec(text);
  if (found !== null) {
    const [[whole, stored = '', kind], namespace] = [found, text.slice(0, found.index)];
    const [root, rest] = [
      `${namespace}${QUEUES}${stored}/`,
      text.slice(found.index + whole.length),
    ];
    return { kind: kind as Folder, root, namespace, name: unescaped(stored), rest };
  }
  if (/once(-http)?\//.test(text)) return { kind: 'answer' };
  return /schedule\/[^/]+\/last$/.test(text) ? { kind: 'lastRun' } : null;
}

/** The folder of a key of this queue; null for an unknown one. */
export function kindOf({ root }: Keys, key: string): Folder | null {
  const folder = key.slice(root.length, key.indexOf('/', root.length));
  return Object.hasOwn(KEY_KINDS, folder) ? (folder as Folder) : null;
}

/** The name of the queue that has this key outside any namespace; null if no queue can have it. */
export function nameOf(key: Uint8Array): string | null {
  const parsed = parseKey(key);
  if (parsed === null || !('root' in parsed)) return null;
  const { root, name } = parsed;
  return NAME.accepts(name) && root === `${QUEUES}${segment(name)}/` ? name : null;
}

/** The recipe of a stored key; null for none. */
export function recipeOf({
  key,
  value,
}: {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}): RecipeKey | null {
  const named = parseKey(key);
  if (named === null) return null;
  const start = 'root' in named ? KEY_KINDS[named.kind].value : OTHER_VALUES[named.kind];
  return start.test(headOf(value)) ? named : null;
}

/** True for the value of `id/ID` after the job's completion. */
export function isDone(value: Uint8Array): boolean {
  return /^\{"v":\d+,"state":"done"/.test(headOf(value));
}

/** The consequence of changing such a key by hand, as a sentence without its full stop. */
export function riskOf(recipe: RecipeKey): string {
  if ('root' in recipe) {
    const queue = `queue ${JSON.stringify(recipe.name)}`;
    return `the keys of ${queue} are valid only together, so jobs may stick or run twice`;
  }
  return recipe.kind === 'answer'
    ? 'without its stored answer, `once` runs its work again'
    : 'a schedule may miss or repeat a run';
}

function headOf(value: Uint8Array): string {
  return Array.from(value.subarray(0, HEAD_BYTES), (byte) => String.fromCharCode(byte)).join('');
}
