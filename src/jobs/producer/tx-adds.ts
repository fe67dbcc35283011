import type { Clerk, Condition, Step, Transaction, ValueAs } from '../../client/index.ts';
import { internalsOfGiven } from '../../client/internal.ts';
import { equalBytes, utf8String } from '../../lib/index.ts';
import { Keys, pendingStatus, type StoredJob } from '../format/index.ts';
import { bytesOfJob, suffixBelow } from '../records/depth.ts';
import { HandlerTx } from '../records/handler-tx.ts';
import { isLane } from '../records/lanes.ts';
import type { Kept } from '../records/settings.ts';
import { advance, type Placed, type Several } from '../transitions/group-moves.ts';
import { add, type Move } from '../transitions/moves.ts';
import type { AddSource } from './add-source.ts';

/** Ids of one queue for which a transaction has conditions of their own. */
const CHECKED_IDS_MAX = 20;

/** A job that has no order yet. */
export interface NewJob {
  readonly source: AddSource;
  /** As the caller has given them. `job` has the defaults in their place. */
  readonly kept: Kept;
  /** It lacks the data, which only `value` has. */
  readonly job: StoredJob;
  readonly value: string;
  /** The data as JSON. */
  readonly json: string | undefined;
  /** See `rankOf`. */
  readonly rank: string;
  /** False for a generated id, which is always free. */
  readonly mayExist: boolean;
}

const TEXT = { as: 'text' } as const;
/** By transaction and queue, because several objects may stand for the same queue. */
const byTx = new WeakMap<object, Map<string, TxAdds>>();

/**
 * The jobs that one transaction adds to one queue. The commit checks only whether their ids are
 * taken, so that a change of a status is no conflict.
 */
export class TxAdds {
  /** The ids so far. A promise gives false after its add has failed and left this map. */
  readonly ids = new Map<string, Promise<boolean>>();
  /** The adds so far, by their deduplication key. */
  readonly byKey = new Map<string, Promise<{ readonly id: string }>>();
  /** Calls of `add` so far. */
  count = 0;
  /** The read that gives all these jobs their place. */
  reading: Promise<{ readonly order: string; readonly exists: boolean | null }> | null = null;
  readonly #tx: Transaction<ValueAs>;
  readonly #keys: Keys;
  readonly #groups = new Map<string, Several>();
  /** By group: call it before the step that checks an id is replaced. */
  readonly #beforeReplacing = new Map<string, () => void>();
  readonly #required = new Set<string>();
  /** See `HandlerTx.replans`. Each plan has its own object. */
  readonly #replans: number;
  /** The results of `ownLookup`. They are reads of the transaction, so they hold in each plan. */
  readonly #lookups: Map<string, Promise<boolean>>;
  /** Null until a job is added. */
  #stem: string | null = null;
  #hasPriority = false;
  #hasRewritten = false;

  constructor(tx: Transaction<ValueAs>, keys: Keys, earlier: TxAdds | undefined) {
    this.#replans = HandlerTx.of(tx)?.replans ?? 0;
    this.#lookups = earlier === undefined ? new Map() : earlier.#lookups;
    this.#tx = tx;
    this.#keys = keys;
  }

  static of(tx: Transaction<ValueAs>, keys: Keys): TxAdds {
    const ofTx = byTx.get(tx) ?? new Map<string, TxAdds>();
    const known = ofTx.get(keys.root);
    if (known !== undefined && known.#replans === (HandlerTx.of(tx)?.replans ?? 0)) return known;
    const adds = new TxAdds(tx, keys, known);
    byTx.set(tx, ofTx.set(keys.root, adds));
    return adds;
  }

  /** Makes the transaction choose its revision, if it has not read yet. */
  fixRevision(): Promise<unknown> {
    const unused = this.#keys.id('');
    return HandlerTx.of(this.#tx)?.fixRevision(unused) ?? this.#tx.get(unused, TEXT);
  }

  /**
   * Null if the caller must look the id up. A transaction may meet more ids than a command has
   * conditions, so it reads the further ones itself, and joins their conditions.
   */
  ownLookup(id: string): Promise<boolean> | null {
    if (this.#replans === 0 && this.ids.size >= CHECKED_IDS_MAX) {
      const read = this.#tx.get(this.#keys.id(id), TEXT);
      this.#lookups.set(
        id,
        read.then((status) => status !== null),
      );
    }
    if (this.#lookups.has(id)) this.#required.add(id);
    return this.#lookups.get(id) ?? null;
  }

  /** Adds the steps for a job whose id was free. */
  put(
    { job, value, json, rank, mayExist }: NewJob,
    { stem, index }: { stem: string; index: string },
  ): void {
    const tx = this.#tx;
    const keys = this.#keys;
    const { id, group } = job;
    const order = `${rank}${stem}-${index}${this.#suffixOf(job)}`;
    HandlerTx.of(tx)?.noteAdd(keys, bytesOfJob(json));
    const jobs: [Placed, ...Placed[]] = [{ order, value }];
    if (group !== null) {
      for (const earlier of this.#replace(group) ?? []) jobs.push(earlier);
      this.#groups.set(
        group,
        jobs.sort((a, b) => (a.order < b.order ? -1 : 1)),
      );
    }
    this.#stem = stem;
    this.#hasPriority ||= rank !== '';
    const key = keys.id(id);
    const status = pendingStatus(job, order);
    const step = add(keys, job, jobs);
    const name = group === null ? key : keys.busy(group);
    const isOfJob = mayExist && HandlerTx.of(tx) !== null;
    const claim = (): void => {
      if (isOfJob) this.#requireId(id, true);
      this.step({ put: key, value: status });
    };
    if (isOfJob && jobs.length === 1) {
      this.step(unlessTaken(key, [{ put: key, value: status }, step]), name);
      if (group !== null) this.#beforeReplacing.set(group, claim);
    } else {
      this.#shareable(() => {
        claim();
        this.step(step, name);
      });
    }
  }

  /**
   * The commit holds only if `added` is still true of the id. A handler that never looks at `added`
   * cannot depend on it. So it need not run again if a rival adds the same id first.
   */
  outcome(id: string, added: boolean): { readonly id: string; readonly added: boolean } {
    const handler = HandlerTx.of(this.#tx);
    if (handler === null) {
      this.#shareable(() => this.#requireId(id, added));
      return { id, added };
    }
    const look = (): boolean => {
      if (handler.isOpen || handler.isReplanning) this.#requireId(id, added);
      return added;
    };
    return {
      id,
      get added() {
        return look();
      },
    };
  }

  /** Adds a step, or replaces the one with that name. */
  step(step: Step, name?: string): void {
    const tx = HandlerTx.of(this.#tx)?.writerFor('step') ?? this.#tx;
    tx.step(step, name === undefined ? TEXT : { ...TEXT, name });
  }

  require(condition: Condition): void {
    (HandlerTx.of(this.#tx)?.writerFor('require') ?? this.#tx).require(condition);
  }

  /** Adds the steps that change an existing job. */
  rewrite({ compares, success }: Move): void {
    this.#hasRewritten = true;
    for (const condition of compares) this.require(condition);
    for (const step of success) this.step(step);
  }

  /**
   * Lets a group go on at the commit. This replaces the step of the adds to that group. False if
   * that step could write a key twice, so that it must follow the commit.
   */
  advance(group: string): boolean {
    if (this.#hasRewritten || (this.#hasPriority && isLane(group))) return false;
    const stem = this.#stem;
    const touched = stem === null ? null : { stem, inGroup: this.#replace(group) };
    this.step(advance(this.#keys, group, touched), this.#keys.busy(group));
    return true;
  }

  /** Plain adds see each other, so the items of a `batch` may share their transaction. */
  #shareable(add: () => void): void {
    const uncounted = HandlerTx.of(this.#tx) === null && internalsOfGiven(this.#tx)?.uncounted;
    if (uncounted) uncounted(add);
    else add();
  }

  /** See depth.ts. The first job that a handler adds to its own queue may continue a loop. */
  #suffixOf({ parent }: StoredJob): string {
    if (parent !== undefined) return suffixBelow(parent.order, false);
    const key = HandlerTx.of(this.#tx)?.taken.entry.key;
    if (key === undefined) return '';
    return suffixBelow(key, this.#stem === null && key.startsWith(this.#keys.root));
  }

  /** Returns the jobs that the new step of the group must add. */
  #replace(group: string): Several | null {
    this.#beforeReplacing.get(group)?.();
    this.#beforeReplacing.delete(group);
    return this.#groups.get(group) ?? null;
  }

  #requireId(id: string, isFree: boolean): void {
    if (this.#required.has(id)) return;
    this.#required.add(id);
    this.require({ key: this.#keys.id(id), is: isFree ? 'equal' : 'greater', version: 0 });
  }
}

/** The keys of a clerk's queue in a transaction, which may belong to a wider namespace. */
export function keysIn(
  { prefix: own }: Clerk,
  keys: Keys,
  { prefix: outer }: Transaction<ValueAs>,
  method: string,
): Keys {
  if (equalBytes(own, outer)) return keys;
  const isInside = equalBytes(own.subarray(0, outer.length), outer);
  const namespace = isInside ? utf8String(own.subarray(outer.length)) : null;
  if (namespace !== null) return new Keys(keys.name, namespace);
  const said = 'the queue is outside the namespace of tx; begin it on a clerk that reaches both';
  throw keys.invalid(`${method}: ${said}`);
}

/** The steps are in `failure`, because that branch has a limit of its own. */
export function unlessTaken(key: string, failure: readonly Step[]): Step {
  return { txn: { compares: [{ key, is: 'greater', version: 0 }], failure } };
}
