import type { Entry } from '../../client/index.ts';
import { afterFolder, placeOf, priorityOf } from '../format/index.ts';
import { type Access, type JobState, PARALLEL_READS, prefixOf } from '../records/lookup.ts';

/*
 * The revision of a job's key tells when the job entered its state. The member sorts the keys by
 * it, without their values. So jobs need no index, which would cost each of them a write.
 *
 * A cursor is `newest/REVISIONS/REST`. The keys of ready jobs without priorities are in order
 * already. They need no sort, and their cursor has no revisions.
 */

/** A page with `newestFirst` asks for so many keys at a time. */
const SORTED_KEYS = { first: 128, max: 8_192 };
const REVISION_DIGITS = 16;
const CURSOR = /^newest\/(?:(\d{16})\d{16})?\/(.+)$/s;

type FoundKey = Entry & Pick<Position, 'cursor'>;

/** A place in a list. `entry` is null if no job of the state is there. */
export interface Position {
  readonly cursor: string;
  readonly entry: Entry | null;
}

export function isNewestCursor(text: string): boolean {
  return CURSOR.test(text);
}

/**
 * The jobs of a state, the newest first. `limit` is the number that the caller expects to take.
 * @throws KvError INVALID_ARGUMENT for the cursor of another order.
 */
export async function* newestJobs(
  queue: Access,
  state: JobState,
  { after, limit }: { after: string | undefined; limit: number },
): AsyncGenerator<Position> {
  const [, revision, rest] = CURSOR.exec(after ?? '') ?? [];
  if (after !== undefined && (rest === undefined || Number(revision) === 0)) {
    const said = 'with newestFirst, after must be the field next of a page with newestFirst';
    throw queue.keys.invalid(`list: ${said}`);
  }
  const prefix = prefixOf(queue.keys, state);
  const isInOrder =
    after === undefined
      ? state === 'ready' && !(await hasPriorities(queue))
      : revision === undefined;
  const count = Math.min(limit + SORTED_KEYS.first, SORTED_KEYS.max);
  const read = async ({ key, lease, modRevision, cursor }: FoundKey): Promise<Position> => {
    // The id of a pending job never expires.
    if (state === 'done' && lease === undefined) return { cursor, entry: null };
    const entry = await queue.get(key);
    return { cursor, entry: entry?.modRevision === modRevision ? entry : null };
  };
  const pages = isInOrder
    ? byKey(queue, prefix, count, rest)
    : byRevision(queue, prefix, count, after);
  for await (const page of pages) {
    for (let at = 0; at < page.length; at += PARALLEL_READS)
      yield* await Promise.all(page.slice(at, at + PARALLEL_READS).map(read));
  }
}

async function hasPriorities(queue: Access): Promise<boolean> {
  for await (const { key } of queue.scan(queue.keys.ready, { keysOnly: true, limit: 1 }))
    return priorityOf(placeOf(key)) !== null;
  return false;
}

async function* byKey(
  queue: Access,
  prefix: string,
  limit: number,
  rest: string | undefined,
): AsyncGenerator<FoundKey[]> {
  const options = { keysOnly: true, descending: true, limit };
  let to: string | undefined = rest === undefined ? afterFolder(prefix) : prefix + rest;
  while (to !== undefined) {
    const page: readonly Entry[] = (await queue.range({ from: prefix, to }, options)).entries;
    yield page.map((entry) => ({ ...entry, cursor: `newest//${entry.key.slice(prefix.length)}` }));
    to = page.at(-1)?.key;
  }
}

async function* byRevision(
  queue: Access,
  prefix: string,
  firstLimit: number,
  after: string | undefined,
): AsyncGenerator<FoundKey[]> {
  const digits = (revision: number): string => `${revision}`.padStart(REVISION_DIGITS, '0');
  const cursorOf = ({ key, modRevision, createRevision }: Entry): string =>
    `newest/${digits(modRevision)}${digits(createRevision)}/${key.slice(prefix.length)}`;
  const options = { keysOnly: true, sortBy: 'modRevision', descending: true } as const;
  let maxModRevision = Number(CURSOR.exec(after ?? '')?.[1] ?? Number.MAX_SAFE_INTEGER);
  for (let limit = firstLimit; ;) {
    const { entries } = await queue.range({ prefix }, { ...options, limit, maxModRevision });
    // The limit may have cut the keys of the last revision, so the next request begins with them.
    const cut: number | undefined = entries[limit - 1]?.modRevision;
    const whole = entries.filter(({ modRevision }) => modRevision !== cut);
    yield whole
      .map((entry) => ({ ...entry, cursor: cursorOf(entry) }))
      .filter(({ cursor }) => after === undefined || cursor < after)
      .sort((a, b) => (a.cursor < b.cursor ? 1 : -1));
    if (cut === undefined) return;
    maxModRevision = cut;
    limit = whole.length === 0 ? 2 * limit : Math.min(8 * limit, SORTED_KEYS.max);
  }
}
