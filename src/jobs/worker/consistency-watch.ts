import type { WatchEvent } from '../../client/index.ts';
import { traitsOf } from '../../client/internal.ts';
import type { Timer } from '../../io/index.ts';
import { hasCode, withoutTimeout } from '../../work/index.ts';
import { revisionOf, unlessCut } from '../records/changes.ts';
import { type Access, LISTED_CHARACTERS_MAX } from '../records/lookup.ts';
import { accessOf, type WorkerContext } from '../run/context.ts';
import { classify, type Relation } from '../transitions/groups.ts';

/*
 * A search for damage reads all keys (key-repair.ts). While slow jobs drain a backlog, repeated
 * searches would cost the square of its size. But a consistent queue stays consistent if its
 * changes keep the rule of that file. This check only spares searches: in any doubt, one follows.
 */

/** The check gathers changes for so long after the first one. */
const GATHER_MS = 1_000;

/**
 * Waits for changes after a revision at which the queue was consistent. Returns a later such
 * revision, or null in doubt. A search is cheaper than checking more than `changesMax` changes.
 */
export async function nextConsistentRevision(
  context: WorkerContext,
  after: number,
  changesMax: number,
): Promise<number | null> {
  try {
    const events = await readChanges(context, after, changesMax);
    if (events === null) return null;
    const revision = revisionOf(events);
    return (await keepRule(accessOf(context).at(revision), events)) ? revision : null;
  } catch (error) {
    // The search reports unreadable values.
    const { blame, retry } = traitsOf(error);
    const isDoubt = blame === 'input' || retry !== 'never' || hasCode(error, 'WRONG_FORMAT');
    if (context.signal.aborted || !isDoubt) throw error;
    return null;
  }
}

async function readChanges(context: WorkerContext, after: number, changesMax: number) {
  const { clerk, clock, keys, signal } = context;
  const enough = new AbortController();
  const all: WatchEvent[] = [];
  let characters = 0;
  let timer: Timer | undefined;
  const isTooMuch = (): boolean => all.length > changesMax || characters > LISTED_CHARACTERS_MAX;
  const gather = (event: WatchEvent): boolean => {
    all.push(event);
    characters +=
      (event.prev?.value.length ?? 0) + (event.type === 'put' ? event.entry.value.length : 0);
    timer ??= clock.setTimer(GATHER_MS, () => enough.abort());
    return isTooMuch();
  };
  await unlessCut(signal, enough.signal, async (either) => {
    const options = { ...withoutTimeout(either), fromRevision: after + 1, prevKv: true };
    for await (const { events } of await clerk.watch({ prefix: keys.root }, options))
      if (events.some(gather)) return;
  }).finally(() => timer?.cancel());
  return all.length === 0 || isTooMuch() ? null : all;
}

async function keepRule(queue: Access, events: readonly WatchEvent[]): Promise<boolean> {
  const { keys } = queue;
  const growth = new Map<string, Record<Relation, number>>();
  const count = (change: 1 | -1) => (claim: string, relation: Relation) => {
    const own = growth.get(claim) ?? { claim: 0, holder: 0, dependent: 0 };
    own[relation] += change;
    growth.set(claim, own);
  };
  for (const event of events) {
    if (event.prev !== null) classify(keys, event.prev, count(-1));
    else if (event.type === 'delete' || event.entry.version > 1) return false;
    if (event.type === 'put') classify(keys, event.entry, count(1));
  }
  if ([...growth.values()].some(({ claim, holder }) => claim !== holder)) return false;
  for (const [key, { claim, dependent }] of growth) {
    if (claim < 0) {
      const prefix = key.startsWith(keys.busy(''))
        ? `${keys.lines}${key.slice(keys.busy('').length)}/`
        : keys.checkpointsOf(key.slice(keys.id('').length), null);
      for await (const _ of queue.scan(prefix, { keysOnly: true, limit: 1 })) return false;
    } else if (claim === 0 && dependent > 0) {
      const [entry] = (await queue.range(key, { keysOnly: true })).entries;
      if (entry === undefined || entry.lease !== undefined) return false;
    }
  }
  return true;
}
