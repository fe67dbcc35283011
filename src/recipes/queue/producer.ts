import { KvError } from '../../api/index.ts';
import type { CallOptions, Clerk, Step, Transaction, ValueAs } from '../../client/index.ts';
import { equalBytes, utf8String } from '../../lib/index.ts';
import { QUEUE_LIMITS } from './limits.ts';
import { advance, enter, type Placed, type Several } from './steps.ts';
import { asStored, encode, Keys, refuseLoss, type StoredJob } from './stored.ts';

/** Options of `add`. */
export interface AddOptions extends CallOptions {
  /** The job is not added while another one with this id is pending, failed or kept. */
  readonly id?: string;
  /** Jobs of one group run one at a time, in the order of their `add`. */
  readonly group?: string;
  /** The job starts no earlier than this. It cannot have a group. */
  readonly delayMs?: number;
  /** The id and the result stay so long after the job is done. Default: that of the queue. */
  readonly keepMs?: number;
  /** The job is added if and when this transaction commits. */
  readonly tx?: Transaction<ValueAs>;
}

export interface AddOutcome {
  /** The given id, or a new one. */
  readonly id: string;
  /** False if the id is taken. */
  readonly added: boolean;
}

/** The jobs that one transaction adds to one queue. */
interface Batch {
  readonly ids: Set<string>;
  readonly groups: Map<string, Several>;
  reading: Promise<{ readonly order: string }> | null;
  /** Null until a job is added. */
  stem: string | null;
}

const TEXT = { as: 'text' } as const;
const NEW = encode({ state: 'pending', attempts: 0 });
/** By transaction and queue, because several objects may stand for the same queue. */
const batches = new WeakMap<object, Map<string, Batch>>();

/**
 * Adds jobs. A job's order is the revision of a read before its add, then the producer and a
 * counter. An add that begins after another one has ended so gets a higher order, on any machine.
 */
export class Producer {
  readonly #clerk: Clerk;
  readonly #name: string;
  readonly #keys: Keys;
  readonly #keepMs: number;
  readonly #id = randomName();
  #ids = 0;
  #orders = 0;
  /** The highest revision of the reads in flight, once they have all ended. Null if none is. */
  #reading: Promise<number> | null = null;

  constructor(clerk: Clerk, name: string, keepMs: number) {
    this.#clerk = clerk;
    this.#name = name;
    this.#keys = new Keys(name);
    this.#keepMs = keepMs;
  }

  async add(data: unknown, options: AddOptions): Promise<AddOutcome> {
    const { id: given, group = null, delayMs = 0, keepMs = this.#keepMs, tx, ...calls } = options;
    const what = `${this.#keys.what}: add`;
    if (group !== null && delayMs > 0) {
      const said = 'give group or delayMs, not both, because a delay would break the order';
      throw new KvError('INVALID_ARGUMENT', `${what}: ${said}`);
    }
    const id = given ?? `${this.#id}-${digits(++this.#ids, 1)}`;
    const copy = asStored(`${what}: data`, data, QUEUE_LIMITS.valueBytesMax, refuseLoss);
    const job = { id, group, attempts: 0, addedMs: Date.now(), keepMs, data: copy };
    const adding =
      tx === undefined ? this.#addNow(job, delayMs, calls) : this.#addIn(tx, job, delayMs, calls);
    return { id, added: await adding };
  }

  async #addNow(job: StoredJob, delayMs: number, calls: CallOptions): Promise<boolean> {
    const key = this.#keys.id(job.id);
    const { order, exists } = await this.#read(key, calls);
    if (exists) return false;
    const step = place(this.#keys, job, delayMs, [{ order, value: encode(job) }]);
    const request = { compares: [{ key, version: 0 }], success: [{ put: key, value: NEW }, step] };
    return (await this.#clerk.txn(request, calls)).succeeded;
  }

  async #addIn(
    tx: Transaction<ValueAs>,
    job: StoredJob,
    delayMs: number,
    calls: CallOptions,
  ): Promise<boolean> {
    const { id, group } = job;
    const keys = this.#keysIn(tx);
    const batch = batchOf(tx, keys);
    if (batch.ids.has(id)) return false;
    const index = digits(batch.ids.add(id).size, 4);
    // This read fixes the transaction's revision. The order is read later, so the job follows
    // those of all transactions whose writes this one sees.
    if ((await tx.get(keys.id(id), TEXT)) !== null) return false;
    batch.reading ??= this.#read(this.#keys.id(id), calls);
    const { order: stem } = await batch.reading;
    const jobs: [Placed, ...Placed[]] = [{ order: `${stem}-${index}`, value: encode(job) }];
    if (group !== null) {
      for (const earlier of batch.groups.get(group) ?? []) jobs.push(earlier);
      jobs.sort((a, b) => (a.order < b.order ? -1 : 1));
      batch.groups.set(group, jobs);
    }
    batch.stem = stem;
    tx.put(keys.id(id), NEW, TEXT);
    const name = group === null ? keys.id(id) : keys.busy(group);
    tx.step(place(keys, job, delayMs, jobs), { ...TEXT, name });
    return true;
  }

  /** Resolves in the order of the calls, with ascending orders, although reads may overtake. */
  async #read(key: string, calls: CallOptions): Promise<{ order: string; exists: boolean }> {
    const count = digits(++this.#orders, 8);
    const read = this.#clerk.range(key, { ...calls, countOnly: true });
    const highest: Promise<number> = Promise.allSettled([this.#reading, read]).then(
      ([earlier, own]) => {
        if (this.#reading === highest) this.#reading = null;
        const before = earlier.status === 'fulfilled' ? earlier.value : null;
        return Math.max(before ?? 0, own.status === 'fulfilled' ? own.value.revision : 0);
      },
    );
    this.#reading = highest;
    const [revision, found] = await Promise.all([highest, read]);
    const order = `${String(revision).padStart(16, '0')}-${this.#id}-${count}`;
    return { order, exists: found.count > 0 };
  }

  /** The transaction may belong to a wider namespace than the queue. */
  #keysIn({ prefix: outer }: Transaction<ValueAs>): Keys {
    const own = this.#clerk.prefix;
    if (equalBytes(own, outer)) return this.#keys;
    const isInside = equalBytes(own.subarray(0, outer.length), outer);
    const namespace = isInside ? utf8String(own.subarray(outer.length)) : null;
    if (namespace !== null) return new Keys(this.#name, namespace);
    const said = 'the queue is outside the namespace of tx; begin it on a clerk that reaches both';
    throw new KvError('INVALID_ARGUMENT', `${this.#keys.what}: add: ${said}`);
  }
}

/** Lets a group go on when `tx` commits. This replaces the step of its adds to that group. */
export function advanceIn(tx: Transaction, keys: Keys, group: string): void {
  const batch = batches.get(tx)?.get(keys.root);
  const added =
    batch?.stem == null ? null : { stem: batch.stem, inGroup: batch.groups.get(group) ?? null };
  tx.step(advance(keys, group, added), { name: keys.busy(group) });
}

/** 60 random bits, as 15 hexadecimal digits. */
export function randomName(): string {
  const uuid = crypto.randomUUID();
  return `${uuid.slice(0, 3)}${uuid.slice(-12)}`;
}

function place(keys: Keys, job: StoredJob, delayMs: number, jobs: Several): Step {
  if (delayMs === 0) return enter(keys, job.group, jobs);
  return { put: `${keys.dueAt(job.addedMs + delayMs)}${jobs[0].order}`, value: jobs[0].value };
}

function batchOf(tx: object, { root }: Keys): Batch {
  const ofTx = batches.get(tx) ?? new Map<string, Batch>();
  const batch = ofTx.get(root) ?? { ids: new Set(), groups: new Map(), reading: null, stem: null };
  batches.set(tx, ofTx.set(root, batch));
  return batch;
}

function digits(count: number, length: number): string {
  return count.toString(36).padStart(length, '0');
}
