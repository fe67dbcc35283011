import type { Entry } from '../../client/index.ts';
import type { Clock } from '../../io/index.ts';
import {
  encode,
  failureOf,
  ifReadable,
  KEY_KINDS,
  type Keys,
  kindOf,
  offsetOf,
  orderOf,
} from '../format/index.ts';
import type { Access } from '../records/lookup.ts';

/*
 * A job's order begins with a revision, and imported jobs have those of another cluster. If they
 * are higher than this cluster's, new jobs would pass them, also in their groups. Their orders
 * cannot change, because those name their steps and their `key`. So an import stores an offset,
 * which producers add to the revision.
 */

/**
 * A producer reads the offset again after this time. An import needs an unused queue, so nobody has
 * read it just before. Only the order of a group is strict, so other adds use it for longer.
 */
const KNOWN_MS = { strict: 1_000, other: 5 * 60_000 };

/** The offset as one producer knows it. */
export class OrderOffset {
  readonly #clock: Clock;
  readonly #keys: Keys;
  #known = { offset: 0, atMs: Number.NEGATIVE_INFINITY };

  constructor(clock: Clock, keys: Keys) {
    this.#clock = clock;
    this.#keys = keys;
  }

  /** Adds the offset to the revision of `read`. If it needs `get`, both share a round trip. */
  async addTo(
    read: Promise<{ readonly revision: number }>,
    get: (key: string) => Promise<Entry | null>,
    isStrict: boolean,
  ): Promise<{ revision: number }> {
    const nowMs = this.#clock.nowMs();
    if (nowMs - this.#known.atMs >= (isStrict ? KNOWN_MS.strict : KNOWN_MS.other)) {
      const [entry] = await Promise.all([get(this.#keys.offset), read]);
      const offset = entry === null ? 0 : offsetOf(this.#keys, entry);
      this.#known = { offset, atMs: nowMs };
    }
    return { revision: (await read).revision + this.#known.offset };
  }
}

/** The revision in the order of the job with this key; 0 for any other key of the queue. */
export function revisionInOrder(keys: Keys, row: Pick<Entry, 'key' | 'value'>): number {
  const kind = kindOf(keys, row.key);
  if (kind === null || KEY_KINDS[kind].state === null) return 0;
  const order =
    kind === 'failed' ? ifReadable(() => failureOf(keys, row))?.order : orderOf(row.key);
  return Number(/^(?:\+\d+-)?(\d{16})-/.exec(order ?? '')?.[1] ?? 0);
}

/** Lets all later adds follow the jobs whose orders have revisions up to `last`. */
export async function orderAddsAfter(queue: Access, last: number): Promise<void> {
  const { keys } = queue;
  const { entries, revision } = await queue.range(keys.offset);
  const [entry] = entries;
  const offset = last - revision;
  if (offset > (entry === undefined ? 0 : offsetOf(keys, entry)))
    await queue.commit({ success: [{ put: keys.offset, value: encode({ offset }) }] });
}
