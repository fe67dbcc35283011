import { utf8String } from '../lib/index.ts';

/*
 * Recognises the keys of recipes, below any namespace. Name and value must both fit, because
 * applications may use such names too. docs/reference/RECIPES.md has the formats.
 */

/** The folders of a queue that hold no jobs. */
const BESIDE_JOBS = ['busy', 'cancelled', 'checkpoint', 'control', 'id', 'worker'] as const;

/** A key that records work. Its old value would repeat that work, or break a queue. */
export type RecipeKey =
  | { readonly type: 'answer' | 'lastRun' }
  | {
      readonly type: 'job' | (typeof BESIDE_JOBS)[number];
      /** The prefix of all keys of its queue. */
      readonly root: string;
      readonly namespace: string;
      readonly name: string;
    };

const OF_QUEUE = new RegExp(
  `^((.*?)queue/([^/]+)/)(${BESIDE_JOBS.join('|')}|failed|later|line|ready|taken)/`,
  's',
);
const VALUES: Readonly<Record<RecipeKey['type'], RegExp>> = {
  answer: /^\{"state":"done","(answer|fingerprint)":/,
  lastRun: /^\d{4}-\d\d-\d\dT[\d:.]{12}Z$/,
  job: /^\{"v":\d+,"id":/,
  id: /^\{"v":\d+,"state":/,
  busy: /^\{"v":\d+\}$/,
  cancelled: /^\{"v":\d+,"cancelledFrom":/,
  checkpoint: /^\{"v":\d+,"atMs":/,
  control: /^\{"v":\d+,"(pausedMs|takes)":/,
  worker: /^\{"v":\d+,"holder":/,
};
const HEAD_BYTES = 40;

/** The recipe that a key's name suggests; null for none. */
export function recipeOfName(key: Uint8Array): RecipeKey | null {
  const text = utf8String(key) ?? '';
  const [, root, namespace = '', stored = '', part] = OF_QUEUE.exec(text) ?? [];
  if (root !== undefined) {
    const type = BESIDE_JOBS.find((each) => each === part) ?? 'job';
    return { type, root, namespace, name: stored.replace(/%25|%2F/g, decodeURIComponent) };
  }
  if (/once(-http)?\//.test(text)) return { type: 'answer' };
  return /schedule\/[^/]+\/last$/.test(text) ? { type: 'lastRun' } : null;
}

/** The recipe of a stored key; null for none. */
export function recipeOf({
  key,
  value,
}: {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}): RecipeKey | null {
  const named = recipeOfName(key);
  return named !== null && VALUES[named.type].test(headOf(value)) ? named : null;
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
  return recipe.type === 'answer'
    ? 'without its stored answer, `once` runs its work again'
    : 'a schedule may miss or repeat a run';
}

function headOf(value: Uint8Array): string {
  return Array.from(value.subarray(0, HEAD_BYTES), (byte) => String.fromCharCode(byte)).join('');
}
