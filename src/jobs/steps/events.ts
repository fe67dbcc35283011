import { untilChange } from '../../client/internal.ts';
import { encode, STORED_NAMES_MAX, type StoredEvent, storedEventOf } from '../format/index.ts';
import type { Access } from '../records/access.ts';
import { useReserve } from '../records/writes.ts';
import { accessOf } from '../run/context.ts';
import type { Call, CheckpointStore } from './checkpoint-store.ts';

type Arrived = StoredEvent & { readonly modRevision: number };

/** Sorts events. Senders' clocks may differ, but an undo or an import gives many one revision. */
export function byArrival(a: Arrived, b: Arrived): number {
  return a.modRevision - b.modRevision || a.atMs - b.atMs;
}

/** The events of a job, as one call of its handler knows them. It reads only awaited ones. */
export class Events {
  /** The last read has seen all events up to this revision. */
  revision = 0;
  readonly #call: Call;
  readonly #store: CheckpointStore;
  readonly #prefix: string;
  /** After a listing: all events up to `#presentRevision`. Some may have been deleted since. */
  readonly #present = new Set<string>();
  #presentRevision = 0;
  #isFollowing = false;
  #hasListed = false;
  readonly #arrived = new Map<string, Arrived>();

  constructor(call: Call, store: CheckpointStore) {
    this.#call = call;
    this.#store = store;
    this.#prefix = store.keyOf('events', '');
  }

  get(name: string): Arrived | null {
    return this.#arrived.get(name) ?? null;
  }

  async read(names: readonly string[]): Promise<void> {
    const fresh = names.filter((name) => !this.#arrived.has(name));
    if (this.#useTakenRows(fresh)) return;
    await this.#list();
    const revision = this.#presentRevision;
    // Only listed events count, because an earlier one could be missing beside a newer one.
    await Promise.all(
      fresh.map(async (name) => {
        const event = this.#present.has(name) ? await this.#fetch(name) : null;
        if (event !== null) this.#arrived.set(name, event);
      }),
    );
    this.revision = revision;
  }

  /** If the take has brought one of these events, no read can find an earlier one. */
  #useTakenRows(names: readonly string[]): boolean {
    const { context, taken, takenRows } = this.#call;
    // The event of a child is deleted when that child runs again.
    if (this.#presentRevision > 0 || names.some((name) => this.#store.row('retries', name)?.child))
      return false;
    const wanted = new Set(names.map((name) => this.#prefix + name));
    const rows = takenRows?.filter(({ key }) => wanted.has(key)) ?? [];
    for (const row of rows) {
      const event = { ...storedEventOf(context.keys, row), modRevision: row.modRevision };
      this.#arrived.set(row.key.slice(this.#prefix.length), event);
    }
    if (rows.length > 0) this.revision = taken.revision;
    return rows.length > 0;
  }

  async #list(): Promise<void> {
    // A job with many events must not list them all for each new one.
    if (this.#hasListed && this.#isFollowing && this.#present.size >= STORED_NAMES_MAX) return;
    const prefix = this.#prefix;
    const { entries, revision } = await this.#queue.range({ prefix }, { keysOnly: true });
    this.#hasListed = true;
    for (const { key } of entries) this.#present.add(key.slice(prefix.length));
    this.#presentRevision = Math.max(this.#presentRevision, revision);
  }

  /** Looks for one event. It needs no read for one that cannot have come up to `revision`. */
  async find(name: string, revision = Infinity): Promise<Arrived | null> {
    const known = this.get(name);
    const isAbsent =
      this.#hasListed && revision <= this.#presentRevision && !this.#present.has(name);
    if (known !== null || isAbsent) return known;
    return await this.#fetch(name);
  }

  async #fetch(name: string): Promise<Arrived | null> {
    const queue = this.#queue;
    const entry = await queue.get(this.#prefix + name);
    return entry && { ...storedEventOf(queue.keys, entry), modRevision: entry.modRevision };
  }

  get #queue(): Access {
    return accessOf(this.#call.context, this.#call.stop.signal);
  }

  /** Lets the timeout take the event's key, unless the event has it. So only one of them counts. */
  async timeOut(name: string, atMs: number): Promise<void> {
    await putEvent(this.#call, this.#store, this.#prefix + name, encode({ atMs, isTimeout: true }));
    this.#present.add(name);
  }

  /** Calls `onEvents` after each arrival. It returns if a compaction has broken the watch. */
  async follow(signal: AbortSignal, onEvents: () => void): Promise<void> {
    const prefix = this.#prefix;
    const watched = { span: { prefix }, after: this.revision, signal };
    this.#isFollowing = true;
    await untilChange(this.#call.context.clerk, watched, (events) => {
      if (events.length === 0) return false;
      for (const event of events) {
        if (event.type === 'put') this.#present.add(event.entry.key.slice(prefix.length));
        const revision = event.type === 'put' ? event.entry.modRevision : event.revision;
        this.#presentRevision = Math.max(this.#presentRevision, revision);
      }
      onEvents();
      return false;
    });
    this.#isFollowing = false;
  }
}

/** Writes an event unless one has this key, also in a full store. */
export function putEvent(call: Call, store: CheckpointStore, key: string, value: string) {
  const reserve = useReserve(call.context.keys);
  return store.write([{ put: key, value }, reserve], [{ key, version: 0 }]);
}
