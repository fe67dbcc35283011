import { crc32 } from 'node:zlib';
import type { Clerk, TxnRequest } from '../../client/index.ts';
import { traitsOf } from '../../client/internal.ts';
import { sleepOrThrow } from '../../io/index.ts';
import { hasCode, warn, withoutTimeout } from '../../work/index.ts';
import { statusFor, statusOf } from '../format/index.ts';
import { untilChange } from '../records/changes.ts';
import { accessOf, type WorkerContext } from '../run/context.ts';
import {
  addToFamily,
  classify,
  type Family,
  groupRepair,
  type Relation,
  type Visit,
} from '../transitions/groups.ts';
import { nextConsistentRevision } from './consistency-watch.ts';
import { MAINTENANCE_PAUSE_MS_MAX } from './roles.ts';

/*
 * Repairs a queue after somebody has deleted keys by hand. Ids and groups obey the same rule: a
 * claim has exactly one holder, and dependents need a holder.
 *
 *   claim                    holder                                  dependents
 *   id/ID, without a lease   the job's key                           its checkpoints
 *   busy/GROUP               its job in ready/, later/ or taken/     its line
 *
 * A queue may be larger than a worker's memory. So a first pass only counts by the hash of the
 * claim, and a second one collects the keys of uneven counts.
 */

/** Pause between two searches for damage. It grows with the keys and bytes to read. */
export const SEARCH_PAUSE_MS = 30_000;
const SEARCH_BYTES_PER_MS = 1_000;
const SEARCH_MS_PER_KEY = 5;
/** A worker searches a queue with at most so many keys before it takes a job. */
const SEARCH_FIRST_KEYS_MAX = 300;
/** Counters of one search, and the ids and groups that it mends. */
const SEARCH_SLOTS = { min: 2 ** 16, max: 2 ** 22 };
const REPAIRED_NAMES_MAX = 10_000;

const SEEN: Readonly<Record<Relation, number>> = { claim: 0, holder: 1, dependent: 2 };
const WEIGHT: Readonly<Record<Relation, number>> = { claim: 1, holder: -1, dependent: 0 };
const KEYS_DELETED = "somebody has deleted some of the queue's keys";
/** A group can need its mark, then its order, then a last look. */
const ROUNDS_MAX = 3;

/** The searches that wait because of their size. They divide the passing time among them. */
const pausingByClerk = new WeakMap<Clerk, Set<AbortSignal>>();

/** The searches of one worker. */
export class KeyRepair {
  readonly #context: WorkerContext;
  /** The revision of the last search or check; 0 before the first. */
  #searched = 0;
  #isConsistent = false;
  #keyCount = 0;
  /** The values that the last search has read. */
  #readBytes = 0;
  /** A search can outlast the role that began it. Two at once would mix their revisions. */
  #lastSearch = Promise.resolve();

  constructor(context: WorkerContext) {
    this.#context = context;
  }

  /** A large queue would delay the worker's start. */
  runIfSmall(): Promise<void> {
    return this.#searchAndRepair(SEARCH_FIRST_KEYS_MAX);
  }

  /** Searches after each change, until the signal. */
  async runAfterChanges(signal: AbortSignal): Promise<never> {
    for (;;) {
      await this.#lastSearch;
      await sleepOrThrow(this.#context.clock, SEARCH_PAUSE_MS, signal);
      if (this.#isConsistent && (await this.#staysConsistent(signal))) continue;
      await this.#pauseForSize(signal);
      this.#isConsistent = false;
      this.#lastSearch = this.#searchAndRepair(Number.MAX_SAFE_INTEGER);
    }
  }

  /** Waits for changes. True if they need no search. */
  async #staysConsistent(signal: AbortSignal): Promise<boolean> {
    const { clerk, keys } = this.#context;
    const after = this.#searched;
    if (this.#keyCount <= SEARCH_FIRST_KEYS_MAX) {
      await untilChange(clerk, { span: { prefix: keys.root }, after, signal }, () => true);
      return false;
    }
    // The check may read as many changes in each pause as the searches would read keys.
    const changesMax = Math.min(this.#keyCount, SEARCH_PAUSE_MS / SEARCH_MS_PER_KEY);
    const revision = await nextConsistentRevision({ ...this.#context, signal }, after, changesMax);
    // A later role may have begun a search, which reads at `#searched`.
    signal.throwIfAborted();
    this.#searched = revision ?? after;
    return revision !== null;
  }

  /** A larger queue is searched less often, so that the reads per second stay the same. */
  async #pauseForSize(signal: AbortSignal): Promise<void> {
    const { clerk, keys } = this.#context;
    const count = await accessOf(this.#context, signal).count({ prefix: keys.root });
    const costMs = count * SEARCH_MS_PER_KEY + this.#readBytes / SEARCH_BYTES_PER_MS;
    // A deployment may replace the keeper before its first search.
    const pauseMsMax = this.#searched === 0 ? MAINTENANCE_PAUSE_MS_MAX : Number.POSITIVE_INFINITY;
    if (costMs <= SEARCH_FIRST_KEYS_MAX * SEARCH_MS_PER_KEY) return;
    const pausing = pausingByClerk.get(clerk) ?? new Set();
    pausingByClerk.set(clerk, pausing.add(signal));
    try {
      let restMs = costMs - SEARCH_PAUSE_MS / pausing.size;
      for (let pauseMs = 0; restMs > 0 && pauseMs < pauseMsMax; pauseMs += SEARCH_PAUSE_MS) {
        await sleepOrThrow(this.#context.clock, SEARCH_PAUSE_MS, signal);
        restMs -= SEARCH_PAUSE_MS / pausing.size;
      }
    } finally {
      pausing.delete(signal);
    }
  }

  async #searchAndRepair(keysMax: number): Promise<void> {
    const { clerk, keys, signal } = this.#context;
    const span = { prefix: keys.root, to: keys.workers };
    const settled = this.#searched;
    this.#readBytes = 0;
    try {
      for (let [round, repairs] = [0, 1]; round < ROUNDS_MAX && repairs > 0; round++) {
        const { count, revision } = await accessOf(this.#context).range(span, { countOnly: true });
        if (count > keysMax) return;
        this.#searched = revision;
        this.#keyCount = count;
        const families = count === 0 ? [] : [...(await this.#search(count))];
        this.#isConsistent = families.length === 0;
        repairs = 0;
        for (const [claim, family] of families) {
          const isGroup = claim.startsWith(keys.busy(''));
          // Only an undo puts older jobs into a line.
          if (isGroup && family.claim !== null && family.holders.length === 1) continue;
          const repair = isGroup
            ? groupRepair(keys, claim, family)
            : await this.#idRepair(claim, family, settled);
          if (repair === null || !(await clerk.txn(repair, withoutTimeout(signal))).succeeded)
            continue;
          // A job without steps leaves the events that it never awaited. That is no damage.
          if (isGroup || family.claim !== null || family.holders.length > 0) repairs++;
        }
        if (repairs > 0 && round === 0)
          warn(keys.what, `${KEYS_DELETED}. A worker has repaired ${repairs} job ids or groups`);
      }
    } catch (error) {
      // The next search tries again. An unreadable job stops the worker that takes it.
      if (traitsOf(error).blame === 'input' || hasCode(error, 'WRONG_FORMAT'))
        warn(`${keys.what}: the check for deleted keys failed, and will be repeated`, error);
      else if (signal.aborted || traitsOf(error).retry === 'never') throw error;
    }
  }

  /** The families that may break the rule, by the key of their claim. */
  async #search(keyCount: number): Promise<Map<string, Family>> {
    // The size varies, so that names which hide each other part in the next search.
    const size =
      Math.min(SEARCH_SLOTS.min + 4 * keyCount, SEARCH_SLOTS.max) + (this.#searched % 1_000);
    const balances = new Int16Array(size);
    const seen = new Uint8Array(size);
    const isUneven = (slot: number): boolean =>
      balances[slot] !== 0 || seen[slot] === SEEN.dependent;
    let uneven = 0;
    await this.#walk((claim, relation) => {
      const slot = crc32(claim) % size;
      if (isUneven(slot)) uneven--;
      balances[slot] = (balances[slot] ?? 0) + WEIGHT[relation];
      seen[slot] = (seen[slot] ?? 0) | SEEN[relation];
      if (isUneven(slot)) uneven++;
    });
    const families = new Map<string, Family>();
    if (uneven === 0) return families;
    await this.#walk((claim, relation, entry) => {
      if (!isUneven(crc32(claim) % size)) return;
      if (families.size === REPAIRED_NAMES_MAX && !families.has(claim)) return;
      addToFamily(families, claim, relation, entry);
    });
    return families;
  }

  /** Only pending jobs need their values. Their folders are the last ones before `worker/`. */
  async #walk(visit: Visit): Promise<void> {
    const { clerk, keys, signal } = this.#context;
    for (const keysOnly of [true, false]) {
      const span = keysOnly
        ? { from: keys.root, to: keys.later }
        : { from: keys.later, to: keys.workers };
      const options = { ...withoutTimeout(signal), revision: this.#searched, keysOnly };
      for await (const entry of clerk.scan(span, options)) {
        this.#readBytes += entry.value.length;
        classify(keys, entry, visit);
      }
    }
  }

  /** Checkpoints newer than `settled` stay, because `undo` restores them before their job. */
  async #idRepair(
    key: string,
    { claim, holders: [holder] }: Family,
    settled: number,
  ): Promise<TxnRequest | null> {
    const queue = accessOf(this.#context);
    const { keys } = queue;
    if (claim !== null && holder !== undefined) return null;
    const status = await queue.get(key);
    if (holder !== undefined) {
      const value = status === null ? await queue.read(holder.key, statusFor) : null;
      if (value === null) return null;
      return { compares: [holder, { key, version: 0 }], success: [{ put: key, value }] };
    }
    if (status !== null && statusOf(keys, status).state !== 'done') {
      return claim && { compares: [claim], success: [{ delete: key }] };
    }
    const span = { prefix: keys.checkpointsOf(key.slice(keys.id('').length), null) };
    const compares = [
      { key, modRevision: status?.modRevision ?? 0 },
      { key: span, is: 'greater', version: 0 },
      { key: span, is: 'less', modRevision: settled + 1 },
    ] as const;
    return settled === 0 ? null : { compares, success: [{ delete: span }] };
  }
}
