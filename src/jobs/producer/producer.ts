import { KvError } from '../../api/index.ts';
import type { CallOptions, Clerk, Step, Transaction, ValueAs } from '../../client/index.ts';
import { enclosingFences, type Fence, keepFences, runOutside } from '../../client/internal.ts';
import { type Clock, nextTick } from '../../io/index.ts';
import { contextOf, perClerk } from '../../work/index.ts';
import {
  encode,
  type GroupLimit,
  Keys,
  pendingStatus,
  rankOf,
  type StoredJob,
  withField,
} from '../format/index.ts';
import { packed, type Share } from '../records/batches.ts';
import { HandlerTx } from '../records/handler-tx.ts';
import { laneStem, orderedGroupOf } from '../records/lanes.ts';
import { storedJson } from '../records/limits.ts';
import { Access, callsOf, NAMES_IN_MEMORY_MAX, withinLimit } from '../records/lookup.ts';
import { countAdd } from '../records/metrics.ts';
import { type Kept, keptFields } from '../records/settings.ts';
import { dueAfter } from '../records/writes.ts';
import { add } from '../transitions/moves.ts';
import { AddSource, type Route } from './add-source.ts';
import { type Deduplication, planAdd, successorOf } from './deduplication.ts';
import { replannable } from './handler-adds.ts';
import { type AddOptions, checkTogether, policyOf } from './options.ts';
import { OrderOffset } from './order-offset.ts';
import { ClerkWindow, isRefusal, RequestWindow } from './request-window.ts';
import { RevisionSequencer } from './revisions.ts';
import { keysIn, type NewJob, TxAdds, unlessTaken } from './tx-adds.ts';

/** The result of `add`. */
export interface AddOutcome {
  /** The given id, a new one, or that of the pending job with the same `deduplication`. */
  readonly id: string;
  /** False if the id is taken, or if a pending job has the id of `deduplication`. */
  readonly added: boolean;
  /** True if that pending job has got the new data. */
  readonly replaced?: true;
}

/** The parts of an add that its caller's options do not give. */
export interface Origin extends Pick<StoredJob, 'trace' | 'parent'> {
  /** Replaces the generated id. The caller knows that no job has it. */
  readonly freeId?: string;
  /** The id is that of a due time, which never comes again. */
  readonly isScheduled?: true;
  /** The options of the queue object, or those of a child's parent. */
  readonly defaults?: Kept;
  /** The queue object. Default: one for all adds of this producer. */
  readonly source?: AddSource;
}

const windowsOf = perClerk(() => ({ plain: new ClerkWindow(), unique: new ClerkWindow() }));

/** An `add` outside a transaction. */
interface Request {
  readonly fresh: NewJob;
  /** The last part of its order. */
  readonly count: string;
  /** Runs a write behind the locks around the call. A held request starts in another context. */
  readonly fenced: ReturnType<typeof keepFences>;
  readonly resolve: (added: boolean | Promise<boolean>) => void;
  readonly reject: (error: unknown) => void;
}

interface Part extends Share {
  readonly request: Request;
}

/** Gives the options of a call's next request. */
type Calls = () => CallOptions;

/** Adds of one turn of the event loop that have the same signal, timeout and locks. */
interface Turn {
  readonly fence: Fence | undefined;
  readonly calls: CallOptions;
  readonly requests: [Request, ...Request[]];
}

/**
 * Adds jobs. A job's order is the revision of a read before its add, then the producer and a
 * counter. An add that begins after another one has ended so gets a higher order, on any machine.
 */
export class Producer {
  /** The clerk's workers of this queue. */
  readonly workers = new Set<{ present: { takeIfIdle(): boolean } | null }>();
  readonly #clerk: Clerk;
  readonly #clock: Clock;
  readonly #keys: Keys;
  readonly #offset: OrderOffset;
  readonly #id = randomName();
  #turn: Turn | null = null;
  #ids = 0;
  #orders = 0;
  readonly #revisions = new RevisionSequencer();
  /** The adds so far, for groups with lanes. */
  readonly #laneCounts = new Map<string, number>();
  readonly #source = new AddSource();
  readonly #window: RequestWindow;
  /** An add with a deduplication key may wait for plain ones, so it must not take their room. */
  readonly #uniqueWindow: RequestWindow;

  constructor(clerk: Clerk, name: string) {
    this.#clerk = clerk;
    const { clock, core } = contextOf('queue', clerk);
    this.#clock = clock;
    this.#keys = new Keys(name);
    this.#offset = new OrderOffset(clock, this.#keys);
    const { requestTimeoutMs } = core;
    const sender = { what: `${this.#keys.what}: add`, clock, requestTimeoutMs };
    const { plain, unique } = windowsOf({ core });
    this.#window = new RequestWindow(sender, plain);
    this.#uniqueWindow = new RequestWindow(sender, unique);
  }

  async add(data: unknown, options: AddOptions, origin: Origin = {}): Promise<AddOutcome> {
    const { tx, deduplication, signal } = options;
    const what = `${this.#keys.what}: add`;
    checkTogether(what, options);
    if (signal?.aborted === true) {
      const said = `${what}: cancelled before it began, not applied`;
      throw new KvError('CANCELLED_NOT_APPLIED', said, { cause: signal.reason });
    }
    const calls = callsOf(options);
    const fresh = this.#jobOf(data, options, origin);
    if (tx !== undefined) {
      const addIn = (own: CallOptions): Promise<AddOutcome> =>
        deduplication === undefined
          ? this.#addIn(tx, fresh, withinLimit(own))
          : this.#addUniqueIn(tx, fresh, deduplication, withinLimit(own));
      const handler = HandlerTx.of(tx);
      if (handler === null) return await addIn(calls);
      const mayChange = fresh.mayExist || deduplication !== undefined;
      return await replannable(handler, addIn, calls, mayChange);
    }
    const { source, value } = fresh;
    if (deduplication !== undefined) {
      const addUnique = () => this.#addUnique(fresh, deduplication, withinLimit(calls));
      return await source.during(value.length, addUnique);
    }
    const added = await source.during(value.length, () => this.#addInOrder(fresh, calls));
    if (added) countAdd(this.#keys, fresh.job);
    return { id: fresh.job.id, added };
  }

  #jobOf(data: unknown, options: AddOptions, origin: Origin): NewJob {
    const { trace, parent, freeId, defaults = {}, source = this.#source } = origin;
    const { id, name, group = null, groupConcurrency, delayMs = 0, priority } = options;
    const { keepMs = defaults.keepMs, keepHistory = defaults.keepHistory } = options;
    const kept = { keepMs, keepHistory };
    const fields = keptFields(kept, id !== undefined && origin.isScheduled !== true);
    const what = `${this.#keys.what}: add: data`;
    const json = storedJson(what, data);
    const waitMs = Math.min(delayMs, options.deduplication?.delayMsMax ?? delayMs);
    const dueMs = waitMs > 0 ? dueAfter(waitMs) : undefined;
    const limit =
      group === null || groupConcurrency === undefined
        ? undefined
        : { group, concurrency: groupConcurrency };
    const job = {
      id: id ?? freeId ?? `${this.#id}-${digits(++this.#ids, 1)}`,
      group: limit === undefined ? group : dueMs === undefined ? this.#nextLane(limit) : null,
      attempts: 0,
      addedMs: Date.now(),
      keepMs: fields.keepMs,
      dueMs,
      keepHistory: fields.keepHistory,
      given: fields.given,
      trace,
      parent,
      name,
      policy: policyOf(options),
      limit,
      deduplication: options.deduplication?.id,
      data: undefined,
    };
    const value = withField(encode(job), 'data', json);
    return { job, json, value, rank: rankOf(priority), mayExist: id !== undefined, kept, source };
  }

  /** Takes the lanes in turn. Each producer begins at another one. */
  #nextLane({ group, concurrency }: GroupLimit): string {
    if (this.#laneCounts.size >= NAMES_IN_MEMORY_MAX) this.#laneCounts.clear();
    const count =
      this.#laneCounts.get(group) ?? Number.parseInt(this.#id.slice(-4), 16) + this.#orders;
    this.#laneCounts.set(group, count + 1);
    return laneStem(group) + (count % concurrency);
  }

  /** An add with a deduplication key reads more, so a plain one of its group could pass it. */
  #addInOrder(fresh: NewJob, given: CallOptions): Promise<boolean> {
    const names = groupNamesOf(fresh.job);
    const callOrder = fresh.source.callOrder(this.#clock);
    if (!callOrder.hasAny(names)) return this.#addSoon(fresh, given);
    const calls = withinLimit(given);
    // The next add need not wait for this one's commit, because turns keep their order.
    const enqueue = async () => ({ added: this.#addSoon(fresh, calls()) });
    return callOrder.run(names, calls(), enqueue).then(({ added }) => added);
  }

  async #addUnique(fresh: NewJob, given: Deduplication, calls: Calls): Promise<AddOutcome> {
    const names = [`key ${given.id}`, ...groupNamesOf(fresh.job)];
    const body = (tx: Transaction) => this.#addUniqueIn(tx, fresh, given, calls, false);
    const fenced = keepFences();
    const outcome = await fresh.source
      .callOrder(this.#clock)
      .run(names, calls(), () =>
        fresh.source
          .routeTo(this.#uniqueWindow)
          .send(fresh.value.length, calls, (own) =>
            fenced(() => this.#clerk.atomically(body, own)),
          ),
      );
    if (outcome.added) countAdd(this.#keys, fresh.job);
    return outcome;
  }

  /** `isGiven`: the transaction is the caller's, and may commit much later. */
  async #addUniqueIn(
    tx: Transaction<ValueAs>,
    fresh: NewJob,
    given: Deduplication,
    calls: Calls,
    isGiven = true,
  ): Promise<AddOutcome> {
    const txKeys = keysIn(this.#clerk, this.#keys, tx, 'add');
    const adds = TxAdds.of(tx, txKeys);
    const earlier = adds.byKey.get(given.id);
    if (earlier !== undefined && given.replace === true) {
      const said = `a transaction can replace the job of ${JSON.stringify(given.id)} only once`;
      throw this.#keys.invalid(`add: ${said}; call add once, with the newest data`);
    }
    if (earlier !== undefined) return { id: (await earlier).id, added: false };
    const position = ++adds.count;
    const apply = async (): Promise<AddOutcome> => {
      const access = (): Access => new Access(this.#clerk, this.#keys, calls());
      const plan = await planAdd({ access, txKeys, clock: this.#clock }, fresh, given);
      if (plan.type === 'replace') {
        adds.rewrite(plan.move);
        return { id: plan.id, added: false, replaced: true };
      }
      // A handler would run again whenever a slow job ends before it does.
      if (plan.type !== 'keep' || (isGiven && HandlerTx.of(tx) === null))
        adds.require(plan.condition);
      if (plan.type === 'keep') return { id: plan.id, added: false };

      const job = successorOf(fresh.job, plan.after);
      const value = withField(encode(job), 'data', fresh.json);
      const { id, added } = await this.#addIn(tx, { ...fresh, job, value }, calls, position);
      if (added) adds.step({ put: txKeys.unique + given.id, value: encode({ jobId: id }) });
      return { id, added };
    };
    const adding = apply();
    adds.byKey.set(given.id, adding);
    return await adding;
  }

  #addSoon(fresh: NewJob, calls: CallOptions): Promise<boolean> {
    return new Promise((resolve, reject) => {
      const request = { fresh, count: this.#count(), fenced: keepFences(), resolve, reject };
      const fence = enclosingFences().at(-1);
      const turn = this.#turn;
      if (
        turn !== null &&
        turn.fence === fence &&
        turn.calls.signal === calls.signal &&
        turn.calls.timeoutMs === calls.timeoutMs
      ) {
        turn.requests.push(request);
        return;
      }
      this.#endTurn();
      this.#turn = { fence, calls, requests: [request] };
      nextTick(() => this.#endTurn());
    });
  }

  /** The shared read begins only now, so it follows the start of each add. */
  #endTurn(): void {
    const turn = this.#turn;
    if (turn === null) return;
    this.#turn = null;
    // The turn has the adds of many callers, and a worker may take them.
    runOutside(() => this.#sendTurn(turn)).catch((error: unknown) => {
      for (const { reject } of turn.requests) reject(error);
    });
  }

  async #sendTurn({ requests, calls: given }: Turn): Promise<void> {
    const calls = withinLimit(given);
    const keys = this.#keys;
    const { job: first, source } = requests[0].fresh;
    const isOfOne = requests.every(({ fresh }) => fresh.source === source);
    const readRoute = isOfOne ? source.routeTo(this.#window) : this.#window;
    const hasGroups = requests.some(({ fresh }) => orderedGroupOf(fresh.job) !== null);
    const { stem, exists } = await this.#read(first.id, calls, hasGroups, readRoute);
    if (exists) requests[0].resolve(false);
    const ids = new Set<string>();
    const repeated = new Set<string>();
    for (const { fresh } of requests) {
      if (fresh.mayExist) (ids.has(fresh.job.id) ? repeated : ids).add(fresh.job.id);
    }
    const parts = requests.slice(exists ? 1 : 0).map((request): Part => {
      const { job, value, rank } = request.fresh;
      const order = `${rank}${stem}${request.count}`;
      const claim = { put: keys.id(job.id), value: pendingStatus(job, order) };
      const success = [claim, add(keys, job, [{ order, value }])];
      const characters = value.length + 3 * claim.put.length;
      // A refused command is repeated in parts. Later jobs of its groups or ids must not overtake.
      const isAlone = job.group !== null || repeated.has(job.id);
      return { request, compares: [], success, characters, isAlone };
    });
    this.#sendAll(parts, calls);
    if (parts.every(({ request }) => request.fresh.job.dueMs !== undefined)) return;
    // The commands still wait for their message, so a take can join it.
    for (const { present } of this.workers) if (present?.takeIfIdle() === true) return;
  }

  /** The bulk of a queue object shares no command with other adds, which would wait with it. */
  #sendAll(parts: readonly Part[], calls: Calls): void {
    const byRoute = new Map<Route, Part[]>();
    for (const part of parts) {
      const route = part.request.fresh.source.routeTo(this.#window);
      const own = byRoute.get(route) ?? [];
      own.push(part);
      byRoute.set(route, own);
    }
    for (const [route, own] of byRoute)
      for (const command of packed(own)) void this.#send(command, calls, route);
  }

  /** Settles the request of each part. */
  async #send(parts: readonly Part[], calls: Calls, route: Route): Promise<void> {
    const success: Step[] = [];
    const lastSteps = parts.map(({ request: { fresh }, success: steps }) => {
      if (fresh.mayExist) return success.push(unlessTaken(this.#keys.id(fresh.job.id), steps)) - 1;
      success.push(...steps);
      return null;
    });
    try {
      const characters = parts.reduce((sum, part) => sum + part.characters, 0);
      const { results } = await route.send(characters, calls, (own) =>
        (parts[0]?.request.fenced ?? runOutside)(() => this.#clerk.txn({ success }, own)),
      );
      for (const [at, step] of lastSteps.entries()) {
        const result = step === null ? null : results[step];
        parts[at]?.request.resolve(result?.type !== 'txn' || !result.succeeded);
      }
    } catch (error) {
      const isRefused = isRefusal(error);
      for (const part of parts) {
        const { fresh, resolve, reject } = part.request;
        if (isRefused && parts.length > 1) void this.#send([part], calls, route);
        else if (isRefused && fresh.mayExist) {
          // A duplicate needs no space.
          resolve(
            this.#exists(fresh.job.id, calls).then((exists) => !exists && Promise.reject(error)),
          );
        } else reject(error);
      }
    }
  }

  /** `position` is that of the call among the transaction's adds. Default: the next one. */
  async #addIn(
    tx: Transaction<ValueAs>,
    fresh: NewJob,
    calls: Calls,
    position?: number,
  ): Promise<AddOutcome> {
    const { id } = fresh.job;
    const adds = TxAdds.of(tx, keysIn(this.#clerk, this.#keys, tx, 'add'));
    const index = digits(position ?? ++adds.count, 4);
    while (adds.ids.has(id)) {
      if (await adds.ids.get(id)) return { id, added: false };
    }
    const adding = this.#putIn(adds, fresh, index, calls);
    const forget = (): boolean => !adds.ids.delete(id);
    adds.ids.set(
      id,
      adding.then(() => true, forget),
    );
    const added = await adding;
    return fresh.mayExist ? adds.outcome(id, added) : { id, added };
  }

  /** False if the id is taken. */
  async #putIn(adds: TxAdds, fresh: NewJob, index: string, calls: Calls): Promise<boolean> {
    const { id } = fresh.job;
    const lookUp = () => fresh.mayExist && (adds.ownLookup(id) ?? this.#exists(id, calls));
    const lookup = adds.reading === null ? null : lookUp();
    const [first, isTaken] = await Promise.all([this.#orderIn(adds, id, calls), lookup]);
    const added = !(isTaken ?? first.exists ?? (await lookUp()));
    // The transaction must not overtake a held add of the same group.
    const route = fresh.source.routeTo(this.#window);
    const earlier = orderedGroupOf(fresh.job) === null ? null : route.untilSent(calls);
    if (earlier !== null) await earlier;
    if (added) adds.put(fresh, { stem: first.order, index });
    return added;
  }

  /**
   * The order is read after the transaction's revision is fixed. So the job follows those of all
   * transactions whose writes this one sees.
   */
  #orderIn(adds: TxAdds, id: string, calls: Calls): NonNullable<TxAdds['reading']> {
    // The read of another add may fail for that one's signal or time limit.
    if (adds.reading !== null) return adds.reading.catch(() => this.#orderIn(adds, id, calls));
    const read = async () => {
      await adds.fixRevision();
      this.#endTurn();
      const count = this.#count();
      // A later add of the transaction may have a group.
      const { stem, exists } = await this.#read(id, calls, true);
      return { order: stem + count, exists };
    };
    adds.reading = read().catch((error: unknown) => {
      adds.reading = null;
      throw error;
    });
    return adds.reading;
  }

  async #exists(id: string, calls: Calls): Promise<boolean> {
    return (await this.#clerk.range(this.#keys.id(id), { ...calls(), countOnly: true })).count > 0;
  }

  #count(): string {
    return digits(++this.#orders, 8);
  }

  /** Reads the start of an order. The same read tells whether `id` exists; null if it did not. */
  async #read(
    id: string,
    calls: Calls,
    hasGroups: boolean,
    route?: Route,
  ): Promise<{ stem: string; exists: boolean | null }> {
    const count = (key: string) => {
      const range = (own: CallOptions) => this.#clerk.range(key, { ...own, countOnly: true });
      return route?.send(key.length, calls, range) ?? range(calls());
    };
    let exists: boolean | null = null;
    const read = count(this.#keys.id(id)).then(
      (found) => {
        exists = found.count > 0;
        return found;
      },
      // Other adds share this read, and must not fail for this id.
      (error: unknown) => (isRefusal(error) ? count(this.#keys.id('')) : Promise.reject(error)),
    );
    const get = (key: string) => {
      const entry = (own: CallOptions) => this.#clerk.getEntry(key, own);
      return route?.send(key.length, calls, entry) ?? entry(calls());
    };
    const revision = await this.#revisions.after(this.#offset.addTo(read, get, hasGroups));
    return { stem: orderStem(revision, this.#id), exists };
  }
}

function groupNamesOf(job: StoredJob): string[] {
  const group = orderedGroupOf(job);
  return group === null ? [] : [`group ${group}`];
}

/** The start of the orders that a producer gives out after it has seen this revision. */
export function orderStem(revision: number, producer: string): string {
  return `${String(revision).padStart(16, '0')}-${producer}-`;
}

/** 60 random bits, as 15 hexadecimal digits. */
export function randomName(): string {
  const uuid = crypto.randomUUID();
  return `${uuid.slice(0, 3)}${uuid.slice(-12)}`;
}

function digits(count: number, length: number): string {
  return count.toString(36).padStart(length, '0');
}
