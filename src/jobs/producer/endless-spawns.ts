import { warnOnce } from '../../io/index.ts';
import { grouped, perClerk } from '../../work/index.ts';
import type { Keys, Located, StoredJob } from '../format/index.ts';
import { DEPTH_MAX, generationOf } from '../records/depth.ts';
import { NAMES_IN_MEMORY_MAX } from '../records/lookup.ts';
import type { NewJob } from './tx-adds.ts';

/*
 * Warns of a job that spawns itself without end, as after a `child` whose `queue` was forgotten.
 * No rule can prove that, so nothing is refused. There are two signs:
 *
 * - A job adds a *copy*: a job with its own name, group and data. A recursion that ends usually
 *   passes on other data. But it may keep its position in a key, so a few copies are no sign.
 * - A chain of children is deeper than any usual tree. Each of these jobs waits for the next one.
 *   A chain of `add` is no such sign, because that is how a long loop goes on.
 */

const SPAWN_LIMITS = {
  /** Copies that are children of children. The count also limits their generations in a row. */
  childCopies: { count: 20, withinMs: 30_000 },
  /** Other copies. Such a loop may drain a table, and so end after many rounds. */
  addedCopies: { count: 1_000, withinMs: 300_000 },
  /** Generations of children, and the same if their data count or walk a path. */
  generations: 128,
  countingGenerations: 1_024,
} as const;

/** Larger numbers are times or ids, and no counters. */
const COUNTER_MAX = 1e9;
/** Copies are told apart by their length and this much of their data. */
const COMPARED_CHARACTERS_MAX = 1_000;
/** A short id that the user has chosen may appear in the data by chance. */
const GENERATED_ID = /^[0-9a-f]{15}-/;

/** One job that a handler adds. */
interface Spawn {
  /** The new job's queue, in the namespace of the spawner's key. */
  readonly keys: Keys;
  readonly spawner: Located;
  readonly fresh: Pick<NewJob, 'job' | 'json'>;
}

/** Counts the copies that the handlers of one clerk add. */
export class SpawnWatch {
  readonly #copies = new Map<string, { readonly sinceMs: number; count: number }>();

  /** True if the new job is a copy of its spawner. */
  note(spawn: Spawn): boolean {
    const { keys, spawner, fresh } = spawn;
    const isChild = fresh.job.parent !== undefined;
    const generation = generationOf(spawner);
    if (isChild && isTooDeep(spawn, generation))
      warnOfChildren(keys, `a chain of child jobs is over ${grouped(depthLimitOf(spawn))} deep`);
    // A loop with a delay or a sleep is a poller, which is meant to go on.
    if (!isChild && (fresh.job.dueMs ?? spawner.job.dueMs) !== undefined) return false;
    const copy = copyOf(spawn, generation);
    if (copy === null) return false;
    // Many unrelated jobs may have equal data, and one child each.
    if (isChild && spawner.job.parent === undefined) return true;
    const limit = isChild ? SPAWN_LIMITS.childCopies : SPAWN_LIMITS.addedCopies;
    const count = this.#count(`${isChild} ${copy}`, limit.withinMs);
    if (isChild && Math.max(count, generation) >= limit.count)
      warnOfChildren(keys, 'jobs keep adding children with the same data as their own');
    if (!isChild && count >= limit.count) {
      const said = 'jobs keep adding jobs with the same data as their own, and may never end';
      const advice = 'If the loop is intended, give add a delayMs, or count the rounds in the data';
      warnOfSpawns(keys, `${said}. Check that the handler adds to the right queue. ${advice}`);
    }
    return true;
  }

  #count(copy: string, withinMs: number): number {
    const nowMs = Date.now();
    let counter = this.#copies.get(copy);
    if (counter === undefined || nowMs - counter.sinceMs > withinMs) {
      if (this.#copies.size >= NAMES_IN_MEMORY_MAX) this.#copies.clear();
      counter = { sinceMs: nowMs, count: 0 };
      this.#copies.set(copy, counter);
    }
    return ++counter.count;
  }
}

export const spawnWatchOf = perClerk(() => new SpawnWatch());

/** A text that is equal for all copies of one job; null if the new job is no copy. */
function copyOf({ keys, spawner, fresh }: Spawn, generation: number): string | null {
  const { job, entry } = spawner;
  // A cycle through several queues or names shows only in its depth.
  const isSameKind = entry.key.startsWith(keys.root) && kindOf(job) === kindOf(fresh.job);
  if (!isSameKind && generation < DEPTH_MAX) return null;
  const [own, added = ''] = [dataTextOf(job), fresh.json];
  // A handler that passes on `{ order: job.id }` has got its own spawner's id in that field.
  const parts = GENERATED_ID.test(job.id) ? added.split(job.id) : [added];
  const rest = parts.join('');
  const idAt = parts[0]?.length ?? 0;
  const idLength = (own.length - rest.length) / Math.max(1, parts.length - 1);
  if (parts.join(own.slice(idAt, idAt + idLength)) !== own) return null;
  const start = rest.slice(0, COMPARED_CHARACTERS_MAX);
  return JSON.stringify([keys.root, kindOf(fresh.job), rest.length, start]);
}

/** A `fanOut` compares each of its children with the same data. */
const dataTexts = new WeakMap<StoredJob, string>();

function dataTextOf(job: StoredJob): string {
  const text = dataTexts.get(job) ?? JSON.stringify(job.data) ?? '';
  dataTexts.set(job, text);
  return text;
}

function kindOf({ name, group, limit }: StoredJob): string {
  return JSON.stringify([name, limit?.group ?? group]);
}

function isTooDeep(spawn: Spawn, generation: number): boolean {
  return generation >= SPAWN_LIMITS.generations && generation >= depthLimitOf(spawn);
}

function depthLimitOf({ spawner, fresh }: Spawn): number {
  const { generations, countingGenerations } = SPAWN_LIMITS;
  const added: unknown = fresh.json && JSON.parse(fresh.json);
  return hasAdvanced(spawner.job.data, added) ? countingGenerations : generations;
}

/** True if the data or one of their fields is another count, a longer path, or a shorter list. */
function hasAdvanced(before: unknown, after: unknown, levels = 3): boolean {
  if (typeof before === 'number' && typeof after === 'number')
    return before !== after && Math.abs(after) < COUNTER_MAX;
  if (typeof before === 'string' && typeof after === 'string')
    return before !== after && (after.startsWith(before) || before.endsWith(after));
  if (Array.isArray(before) && Array.isArray(after) && before.length !== after.length) return true;
  if (levels === 0 || typeof after !== 'object' || after === null) return false;
  return Object.entries(after).some(([name, value]) =>
    hasAdvanced(Object(before)[name], value, levels - 1),
  );
}

function warnOfChildren(keys: Keys, said: string): void {
  const why = "Without the option queue, child and fanOut add to their parent's queue";
  const advice = 'If you forgot it, pause the queue, and cancel the first job with its children';
  warnOfSpawns(
    keys,
    `${said}, and may never end. ${why}, so the same handler runs again. ${advice}`,
  );
}

function warnOfSpawns(keys: Keys, said: string): void {
  warnOnce('QUORATE_ENDLESS_JOBS', `${keys.what}: ${said}`);
}
