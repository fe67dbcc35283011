import type { CallOptions, Entry } from '../../client/index.ts';
import { asPartial } from '../../client/internal.ts';
import { hasCode } from '../../work/index.ts';
import { failureOf, jobOf, type Keys, type QueueSettings, statusOf } from '../format/index.ts';
import { joined, packed, type Share } from '../records/batches.ts';
import { Access, prefixOf, type QueueStore } from '../records/lookup.ts';
import { keepsHistory, readSettings } from '../records/settings.ts';
import { fenceOf, forget, hasState } from '../records/writes.ts';
import { along, type Move, remove } from '../transitions/moves.ts';
import { planCancel } from './actions.ts';
import { jobOfIdleMark } from './idle-jobs.ts';
import { changePages } from './pages.ts';

/** Jobs in one page. They fill several commands, because each page waits for two round trips. */
const CLEARED_JOBS = 240;

/** In the order in which jobs pass through them, so that none slips past a `clear` of several. */
export const CLEARED_STATES = ['waiting', 'delayed', 'ready', 'failed', 'done'] as const;

/** A state that `clear` can empty: `waiting`, `delayed`, `ready`, `failed` or `done`. */
export type ClearedState = (typeof CLEARED_STATES)[number];

/** Options of `clear`. Done jobs have neither a name nor a time. */
export interface ClearOptions extends CallOptions {
  /** Only jobs with this name. */
  readonly name?: string;
  /** Only jobs of at least this age. For a failed job, its failure counts. */
  readonly olderThanMs?: number;
}

/** See `Queue.clear`. */
export async function clearJobs(
  store: QueueStore,
  keys: Keys,
  states: readonly ClearedState[],
  options: ClearOptions,
): Promise<number> {
  const { name, olderThanMs } = options;
  const queue = new Access(store, keys, options);
  if (states.includes('done') && (name ?? olderThanMs) !== undefined) {
    const said = 'name and olderThanMs cannot select done jobs, which keep no name and no time';
    throw keys.invalid(`clear: ${said}: leave out that option, or lower keepMs`);
  }
  let settings: Promise<QueueSettings> | undefined;
  const latestMs = olderThanMs === undefined ? Number.POSITIVE_INFINITY : Date.now() - olderThanMs;
  const isChosen = (job: { readonly name?: string | undefined }, atMs: number): boolean =>
    atMs <= latestMs && (name === undefined || job.name === name);
  const removalOf = async (state: ClearedState, entry: Entry): Promise<Share[]> => {
    if (entry.key.startsWith(keys.idle)) {
      const taken = await jobOfIdleMark(queue, entry);
      const removals = taken === null ? [] : await removalOf(state, taken);
      return removals.map((each) => ({
        ...each,
        compares: [...each.compares, fenceOf({ entry })],
        isAlone: true,
      }));
    }
    let move: Move | null = null;
    let isAlone = false;
    if (state === 'done')
      move = statusOf(keys, entry).state === 'done' ? remove(keys, entry) : null;
    else if (state === 'failed') {
      const job = failureOf(keys, entry);
      if (isChosen(job, job.failedMs)) move = planDiscard(keys, entry, job.id);
    } else {
      const job = jobOf(keys, entry);
      settings ??= readSettings(queue);
      if (isChosen(job, job.addedMs))
        move = await planCancel(queue, { entry, job }, await settings);
      isAlone = keepsHistory(job, await settings) || (job.group !== null && state !== 'waiting');
    }
    const characters = 4 * entry.key.length;
    return move === null ? [] : [{ ...move, characters, isAlone }];
  };
  let changed = 0;
  for (const { state, prefix } of foldersOf(keys, states)) {
    // Jobs that arrive meanwhile stay, so that the call ends on a busy queue.
    const { revision } = await queue
      .range(keys.paused, { countOnly: true })
      .catch((error) => Promise.reject(changed > 0 ? asPartial(error, 'call again') : error));
    changed = await changePages(queue, prefix, { changed, limit: CLEARED_JOBS }, (page) => {
      const present = page.filter(({ modRevision }) => modRevision <= revision);
      const planned = Promise.all(present.map((entry) => removalOf(state, entry)));
      const commands = planned.then((all) => packed(all.flat()));
      // A page has at most one command for each job.
      return present.map(async (_, at) => await commitRemovals(queue, (await commands)[at] ?? []));
    });
  }
  return changed;
}

/** An idle job may be suspended meanwhile, so such jobs precede the other delayed ones. */
function foldersOf(keys: Keys, states: readonly ClearedState[]) {
  return CLEARED_STATES.filter((state) => states.includes(state)).flatMap((state) => {
    const prefixes = state === 'delayed' ? [keys.idle, keys.later] : [prefixOf(keys, state)];
    return prefixes.map((prefix) => ({ state, prefix }));
  });
}

function planDiscard(keys: Keys, entry: Entry, id: string): Move {
  // After the deletion of its status, a newer job may have the id.
  const compares = hasState(keys.id(id), 'failed');
  // The nested steps count for the size of a command too.
  const steps = forget(keys, id).map((step) => ({ txn: { compares, success: [step] } }));
  return along(remove(keys, entry), steps);
}

/** If one of the jobs has moved, each of the others is removed alone. */
async function commitRemovals(queue: Access, removals: readonly Share[]): Promise<number> {
  if (removals.length === 0) return 0;
  const isDone = await queue.commit(joined(removals)).catch((error: unknown) => {
    if (removals.length === 1 || !hasCode(error, 'TOO_LARGE', 'INVALID_ARGUMENT')) throw error;
    return false;
  });
  if (isDone || removals.length === 1) return isDone ? removals.length : 0;
  let count = 0;
  for (const removal of removals) {
    count += await commitRemovals(queue, [removal]).catch((error: unknown) =>
      Promise.reject(count > 0 ? asPartial(error, 'call again') : error),
    );
  }
  return count;
}
