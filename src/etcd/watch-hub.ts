import {
  type AuthState,
  type ChangeEvent,
  type ChangesPage,
  type KeyRange,
  KvError,
} from '../api/index.ts';
import type { Timer } from '../io/index.ts';
import type { EtcdContext } from './context.ts';
import { type RangeGroup, RangeIndex } from './watch-index.ts';

/** Delay before retrying followers that a slow client blocks. */
const LATER_MS = 50;
/**
 * A message costs far more than an event. So after sending the same events to many followers, the
 * hub rests, and their next messages carry several events.
 */
const COPIES_PER_REST_MS = 10;
const REST_MS_MAX = 10;

const EVERYTHING: KeyRange = { from: new Uint8Array(0), to: null };

/** A reader that follows the history. Its methods may add and remove followers. */
export interface Follower {
  readonly range: KeyRange;
  /** If false, its events may still carry previous values. */
  readonly prevKv: boolean;
  /** True while it accepts no events. Call `WatchHub.resume` when that ends. */
  isBlocked(): boolean;
  /** Takes its next events, up to `revision`. Their bytes are valid only during the call. */
  onEvents(events: readonly ChangeEvent[], revision: number): void;
  /** Its next changes were compacted. The hub has removed it. */
  onCompacted(compactRevision: number): void;
  /** `onEvents` has thrown. The hub has removed it, and serves the others. */
  onFailure(error: unknown): void;
  /** Users, roles or permissions have changed. Called before any further event. */
  onRightsChanged?(): void;
}

/** Statistics about the watchers. */
export interface WatcherCounts {
  readonly watchers: number;
  /** Watchers that have not caught up. */
  readonly slow: number;
  /** Total revisions pending for the slow watchers. */
  readonly pending: number;
}

/**
 * A follower's position in the history.
 * - `live`: it has all changes up to the hub's revision, even if `next` is lower.
 * - `lagging`: it needs older changes.
 * - `blocked`: it needs older changes, but its client has to read first.
 */
interface Cursor {
  readonly follower: Follower;
  readonly range: KeyRange;
  state: 'live' | 'lagging' | 'blocked' | 'removed';
  /** It wants no change below this revision. */
  next: number;
}

/**
 * Hands the history to its followers. Nothing is queued: a follower is a cursor that advances when
 * its client can accept more. Live followers share one read, and a change costs nothing for those
 * that do not watch its key. Lagging followers share pages too, if they are close to each other.
 */
export class WatchHub {
  readonly #context: EtcdContext;
  readonly #cursors = new Map<Follower, Cursor>();
  readonly #index = new RangeIndex<Cursor>();
  /** In round-robin order. */
  readonly #lagging = new Set<Cursor>();
  readonly #blocked = new Set<Cursor>();
  #afterTurn = new Set<() => void>();
  /** The number of followers that want previous values. */
  #prevKvs = 0;
  /** The revision that live followers have reached. */
  #revision = 0;
  /** The auth state that all followers were last checked against. */
  #checked: AuthState | null = null;
  #isScheduled = false;
  /** When the last turn ended with pages left to read; null if it left none. */
  #pausedMs: number | null = null;
  /** True if a blocked follower may accept events again. */
  #mayResume = false;
  #later: Timer | null = null;
  #rest: Timer | null = null;
  #unsubscribe: (() => void) | null = null;

  constructor(context: EtcdContext) {
    this.#context = context;
  }

  /** The follower gets the changes from revision `from` on, never during this call. */
  add(follower: Follower, from: number): void {
    const { feed, auth } = this.#context.member;
    if (this.#unsubscribe === null) {
      this.#revision = feed.revision;
      this.#checked = auth;
      this.#unsubscribe = feed.onApplied(() => {
        if (this.#rest === null && feed.revision > this.#revision) this.#schedule();
      });
    }
    const cursor: Cursor = { follower, range: follower.range, state: 'live', next: from };
    this.#cursors.set(follower, cursor);
    this.#index.add(cursor);
    if (follower.prevKv) this.#prevKvs++;
    this.#moveTo(cursor, from);
    if (from <= feed.revision) this.#schedule();
  }

  /** Safe to call twice. */
  remove(follower: Follower): void {
    const cursor = this.#cursors.get(follower);
    if (cursor === undefined) return;
    this.#cursors.delete(follower);
    this.#index.remove(cursor);
    if (follower.prevKv) this.#prevKvs--;
    this.#become(cursor, 'removed');
    if (this.#cursors.size > 0) return;
    this.#later?.cancel();
    this.#later = null;
    this.#rest?.cancel();
    this.#rest = null;
    this.#unsubscribe?.();
    this.#unsubscribe = null;
  }

  /** True if all followers have got all their changes. */
  get isIdle(): boolean {
    return this.#lagging.size === 0 && this.#blocked.size === 0 && !this.#hasNews();
  }

  /** True if the follower has got all its changes up to the newest revision. */
  isSynced(follower: Follower): boolean {
    const cursor = this.#cursors.get(follower);
    return cursor !== undefined && this.#nextOf(cursor) > this.#context.member.feed.revision;
  }

  count(): WatcherCounts {
    const { revision } = this.#context.member.feed;
    const places = Array.from(this.#cursors.values(), (cursor) => this.#nextOf(cursor));
    const slow = places.filter((next) => next <= revision);
    const pending = slow.reduce((sum, next) => sum + revision - next + 1, 0);
    return { watchers: places.length, slow: slow.length, pending };
  }

  /** Retries the blocked followers. */
  resume(): void {
    this.#mayResume = true;
    this.#schedule();
  }

  /** The same after a delay. */
  resumeLater(): void {
    this.#later ??= this.#context.clock.setTimer(LATER_MS, () => {
      this.#later = null;
      this.resume();
    });
  }

  /** Calls the listener once, after followers have next had a chance to advance. */
  afterTurn(listener: () => void): void {
    this.#afterTurn.add(listener);
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#context.clock.defer(() => {
      this.#isScheduled = false;
      this.#run();
    });
  }

  #run(): void {
    const { member } = this.#context;
    if (member.auth !== this.#checked) {
      this.#checked = member.auth;
      for (const follower of this.#cursors.keys()) follower.onRightsChanged?.();
    }
    if (this.#mayResume) this.#unblock();
    this.#servePages();
    if (this.#afterTurn.size === 0) return;
    const listeners = this.#afterTurn;
    this.#afterTurn = new Set();
    for (const listener of listeners) listener();
  }

  /** A backlog gets as much time as all other work, so that neither starves the other. */
  #servePages(): void {
    const { clock, limits } = this.#context;
    const startMs = clock.nowMs();
    const endMs = startMs + (startMs - (this.#pausedMs ?? startMs));
    this.#pausedMs = null;
    for (let pages = 0; pages < limits.watchPagesPerTurnMax; pages++) {
      if (this.#hasNews()) this.#serveLive();
      this.#serveLagging();
      if (!this.#hasNews() && this.#lagging.size === 0) return;
      if (clock.nowMs() > endMs) break;
    }
    this.#pausedMs = clock.nowMs();
    this.#schedule();
  }

  #hasNews(): boolean {
    return this.#cursors.size > 0 && this.#context.member.feed.revision > this.#revision;
  }

  #unblock(): void {
    this.#mayResume = false;
    for (const cursor of this.#blocked) {
      if (!cursor.follower.isBlocked()) this.#moveTo(cursor, cursor.next);
    }
  }

  #serveLive(): void {
    const from = this.#revision + 1;
    const page = this.#read({ from, range: EVERYTHING, prevKv: this.#prevKvs > 0 });
    if (page === null) {
      this.#revision = this.#context.member.feed.revision;
      for (const cursor of this.#cursors.values()) {
        if (cursor.state === 'live') this.#moveTo(cursor, Math.max(cursor.next, from));
      }
      return;
    }
    // Set this first, so that a follower added meanwhile is live only if it starts after the page.
    this.#revision = page.next - 1;
    const messages = this.#deliver(page, (cursor) => cursor.state === 'live');
    this.#restAfter(messages - page.events.length);
  }

  #restAfter(copies: number): void {
    if (copies < COPIES_PER_REST_MS || this.#cursors.size === 0) return;
    const restMs = Math.min(REST_MS_MAX, Math.floor(copies / COPIES_PER_REST_MS));
    this.#rest ??= this.#context.clock.setTimer(restMs, () => {
      this.#rest = null;
      if (this.#hasNews()) this.#schedule();
    });
  }

  /** Reads one page at or shortly before the first lagging follower, for all that it helps. */
  #serveLagging(): void {
    const [first] = this.#lagging;
    if (first === undefined) return;
    const reach = this.#context.limits.watchPageChangesMax;
    const near = [...this.#lagging].filter(({ next }) => Math.abs(next - first.next) < reach);
    const page = this.#read({
      from: near.reduce((lowest, { next }) => Math.min(lowest, next), first.next),
      range: near.length === 1 ? first.range : EVERYTHING,
      prevKv: near.some(({ follower }) => follower.prevKv),
    });
    if (page === null) return this.#removeCompacted();
    const served = new Set(near.filter(({ next }) => next < page.next));
    this.#deliver(page, (cursor) => served.has(cursor));
    for (const cursor of served) if (cursor.state === 'lagging') this.#moveTo(cursor, page.next);
  }

  #removeCompacted(): void {
    const { compactRevision } = this.#context.member.feed;
    for (const { follower, next } of this.#lagging) {
      if (next >= compactRevision) continue;
      this.remove(follower);
      follower.onCompacted(compactRevision);
    }
  }

  /** Returns the number of followers that got events. */
  #deliver(page: ChangesPage, isServed: (cursor: Cursor) => boolean): number {
    let served = 0;
    for (const [{ items }, events] of this.#byGroup(page.events)) {
      for (const cursor of items) {
        if (!isServed(cursor)) continue;
        const wanted = eventsFrom(events, cursor.next);
        const [first] = wanted;
        if (first === undefined) continue;
        if (cursor.follower.isBlocked()) {
          cursor.next = first.kv.modRevision;
          this.#become(cursor, 'blocked');
          continue;
        }
        this.#tell(cursor.follower, wanted, page.next - 1);
        served++;
      }
    }
    return served;
  }

  #tell(follower: Follower, events: readonly ChangeEvent[], revision: number): void {
    try {
      follower.onEvents(events, revision);
    } catch (error) {
      this.remove(follower);
      follower.onFailure(error);
    }
  }

  #byGroup(events: readonly ChangeEvent[]): Map<RangeGroup<Cursor>, ChangeEvent[]> {
    const byGroup = new Map<RangeGroup<Cursor>, ChangeEvent[]>();
    for (const event of events) {
      for (const group of this.#index.groupsOf(event.kv.key)) {
        const known = byGroup.get(group);
        if (known === undefined) byGroup.set(group, [event]);
        else known.push(event);
      }
    }
    return byGroup;
  }

  /** Null if `from` is compacted. */
  #read(wanted: { from: number; range: KeyRange; prevKv: boolean }): ChangesPage | null {
    const { member, limits } = this.#context;
    const { watchPageChangesMax: changesMax, watchPageBytesMax: bytesMax } = limits;
    try {
      return member.feed.changes({ ...wanted, changesMax, bytesMax });
    } catch (cause) {
      if (cause instanceof KvError && cause.code === 'COMPACTED') return null;
      throw cause;
    }
  }

  #nextOf({ state, next }: Cursor): number {
    return state === 'live' ? Math.max(next, this.#revision + 1) : next;
  }

  #moveTo(cursor: Cursor, next: number): void {
    cursor.next = next;
    this.#become(cursor, next > this.#revision ? 'live' : 'lagging');
  }

  #become(cursor: Cursor, state: Cursor['state']): void {
    if (cursor.state === 'lagging') this.#lagging.delete(cursor);
    if (cursor.state === 'blocked') this.#blocked.delete(cursor);
    cursor.state = state;
    if (state === 'lagging') this.#lagging.add(cursor);
    if (state === 'blocked') this.#blocked.add(cursor);
  }
}

/** Usually returns the same array, so that the followers of one range can share its encoding. */
function eventsFrom(events: readonly ChangeEvent[], revision: number): readonly ChangeEvent[] {
  const at = events.findIndex(({ kv }) => kv.modRevision >= revision);
  if (at === 0) return events;
  return at < 0 ? [] : events.slice(at);
}
