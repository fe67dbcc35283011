import {
  type AuthState,
  type ChangeEvent,
  isInside,
  type KeyRange,
  KvError,
  keyRange,
} from '../api/index.ts';
import type { GrpcStream, GrpcStreamHandlers } from '../grpc/index.ts';
import type { Timer } from '../io/index.ts';
import type { Draft } from '../lib/index.ts';
import { compareBytes } from '../lib/index.ts';
import { decoded, type EtcdContext, headerOf, NO_LEADER } from './context.ts';
import { etcdError } from './errors.ts';
import { keyValueOf } from './kv-translate.ts';
import { watchLeader } from './leader-watch.ts';
import { EVENT_TYPE, type EventMessage } from './messages/common.ts';
import {
  FILTER,
  WATCH_REQUEST,
  WATCH_RESPONSE,
  type WatchCreateRequest,
  type WatchResponse,
} from './messages/watch.ts';
import type { Follower, Pages, WatchHub } from './watch-hub.ts';
import { denialOf, NO_WATCH_ID, refusedWatcher } from './watch-refusal.ts';

interface Watcher {
  readonly id: number;
  readonly range: KeyRange;
  readonly prevKv: boolean;
  /** Change types to skip. */
  readonly filters: ReadonlySet<ChangeEvent['type']>;
  readonly fragment: boolean;
  readonly progressNotify: boolean;
  /** Every wanted change below this revision was sent. */
  next: number;
  /** Nothing was sent since the last round of progress notifications. */
  isQuiet: boolean;
}

/**
 * One Watch stream and its watchers. A watcher is a cursor that advances as its client reads. It
 * sees every change once and in order, or learns that its revision is compacted.
 */
export class WatchStream implements Follower, GrpcStreamHandlers {
  readonly #context: EtcdContext;
  readonly #hub: WatchHub;
  readonly #stream: GrpcStream;
  readonly #watchers = new Map<number, Watcher>();
  /** The auth state that all watchers were last checked against. */
  #checked: AuthState;
  /** The watchers in round-robin order. Null if the list must be rebuilt. */
  #turns: readonly Watcher[] | null = null;
  /** The watcher that goes first, because the last turn stopped there. */
  #first = 0;
  #nextId = 0;
  /** Progress requests that wait until all watchers have caught up. */
  #progressWanted = 0;
  #progressTimer: Timer | null = null;
  readonly #leaderTimer: Timer | null;

  constructor(
    context: EtcdContext,
    { hub, stream, wantsLeader }: { hub: WatchHub; stream: GrpcStream; wantsLeader: boolean },
  ) {
    this.#context = context;
    this.#hub = hub;
    this.#stream = stream;
    this.#checked = context.member.auth;
    this.#leaderTimer = wantsLeader ? watchLeader(context, () => stream.end(NO_LEADER)) : null;
    hub.add(this);
  }

  // ── what happens on the stream ───────────────────────────────────────────────────────────────

  onMessage(message: Uint8Array): void {
    const request = decoded(WATCH_REQUEST, message);
    if (request.create_request !== null) this.#create(request.create_request);
    else if (request.cancel_request !== null) this.#cancel(request.cancel_request.watch_id);
    else if (request.progress_request !== null) this.#progress();
  }

  /** A client that half-closes still listens. As in etcd, its watchers continue. */
  onEnd(): void {}

  onDrain(): void {
    this.#hub.schedule();
  }

  onStopping(): void {
    this.#stream.end(etcdError('UNAVAILABLE', 'server stopped'));
  }

  onClosed(): void {
    this.#hub.remove(this);
    for (const id of [...this.#watchers.keys()]) this.#remove(id);
    this.#progressTimer?.cancel();
    this.#leaderTimer?.cancel();
  }

  // ── requests ─────────────────────────────────────────────────────────────────────────────────

  #create(request: WatchCreateRequest): void {
    const { revision } = this.#context.member.feed;
    const { watches } = this.#context.member;
    // The last check counts the watcher, so nothing may fail between it and the creation.
    const refusal =
      this.#denial(request) ?? this.#refusal(request) ?? watches?.open()?.message ?? null;
    if (refusal !== null) return this.#send(refusedWatcher(refusal), revision);
    const watcher = this.#watcher(request, revision);
    this.#watchers.set(watcher.id, watcher);
    this.#turns = null;
    this.#send({ watch_id: watcher.id, created: true }, revision);
    if (watcher.progressNotify) this.#armProgress();
    if (watcher.next <= revision) this.#hub.schedule();
  }

  /** The permission error in etcd's wording, or null if the watch is allowed. */
  #denial({ key, range_end }: WatchCreateRequest): string | null {
    return denialOf(this.#context.member.refusalOf({ read: rangeOf(key, range_end) }));
  }

  #refusal({ key, range_end, watch_id, start_revision }: WatchCreateRequest): string | null {
    const isRange = range_end.length > 1 || (range_end.length === 1 && range_end[0] !== 0);
    if (isRange && compareBytes(key, range_end) >= 0) return 'mvcc: watcher range is empty';
    if (start_revision < 0) return 'mvcc: required revision has been compacted';
    if (watch_id !== 0 && this.#watchers.has(watch_id)) {
      return 'mvcc: duplicate watch ID provided on the WatchStream';
    }
    const { watchersPerStreamMax } = this.#context.limits;
    return this.#watchers.size < watchersPerStreamMax ? null : 'too many watchers on one stream';
  }

  #watcher(request: WatchCreateRequest, revision: number): Watcher {
    const { key, range_end, filters, start_revision } = request;
    const passed = new Set<ChangeEvent['type']>();
    if (filters.includes(FILTER.NOPUT)) passed.add('put');
    if (filters.includes(FILTER.NODELETE)) passed.add('delete');
    return {
      id: request.watch_id === 0 ? this.#freeId() : request.watch_id,
      range: rangeOf(key.slice(), range_end.slice()),
      prevKv: request.prev_kv,
      filters: passed,
      fragment: request.fragment,
      progressNotify: request.progress_notify,
      next: start_revision === 0 ? revision + 1 : start_revision,
      isQuiet: true,
    };
  }

  #freeId(): number {
    while (this.#watchers.has(this.#nextId)) this.#nextId++;
    return this.#nextId++;
  }

  /** An unknown id gets no answer, because its cancellation was already reported. */
  #cancel(id: number): void {
    if (!this.#remove(id)) return;
    this.#send({ watch_id: id, canceled: true }, this.#context.member.feed.revision);
    this.#answerProgress();
  }

  #remove(id: number): boolean {
    this.#turns = null;
    const wasThere = this.#watchers.delete(id);
    if (wasThere) this.#context.member.watches?.close();
    return wasThere;
  }

  get places(): readonly number[] {
    return [...this.#watchers.values()].map(({ next }) => next);
  }

  // ── following ────────────────────────────────────────────────────────────────────────────────

  follow(pages: Pages): boolean {
    this.#checkRights();
    const turns = this.#turns ?? [...this.#watchers.values()];
    this.#turns = turns;
    let again = false;
    for (let i = 0; i < turns.length; i++) {
      const at = (this.#first + i) % turns.length;
      const watcher = turns[at];
      if (watcher === undefined || watcher.next > pages.revision) continue;
      const isBlocked = this.#isBlocked();
      if (isBlocked || !this.#advance(watcher, pages)) {
        this.#first = at;
        return !isBlocked;
      }
      if (watcher.next <= pages.revision) again = true;
    }
    this.#answerProgress();
    return again;
  }

  /** Cancels watchers that lost their rights after a change to users, roles or permissions. */
  #checkRights(): void {
    const { auth, refusalOf } = this.#context.member;
    if (auth === this.#checked) return;
    this.#checked = auth;
    for (const { id, range } of [...this.#watchers.values()]) {
      const denial = denialOf(refusalOf({ read: range }));
      if (denial === null) continue;
      this.#remove(id);
      const ended = { watch_id: id, canceled: true, cancel_reason: denial };
      this.#send(ended, this.#context.member.feed.revision);
    }
  }

  /** The client has to read first. */
  #isBlocked(): boolean {
    if (this.#stream.bufferedBytes >= this.#context.limits.watchUnreadBytesMax) return true;
    if (!this.#stream.isCrowded) return false;
    // Reads on other streams are not reported here.
    this.#hub.scheduleLater();
    return true;
  }

  /** Sends the watcher's next page; false when there is none in this turn. */
  #advance(watcher: Watcher, pages: Pages): boolean {
    try {
      const { range, prevKv, next: from } = watcher;
      const page = pages.next({ from, range, prevKv });
      if (page === null) return false;
      this.#sendEvents(watcher, page.events, page.next - 1);
      watcher.next = page.next;
    } catch (cause) {
      if (!(cause instanceof KvError && cause.code === 'COMPACTED')) throw cause;
      this.#remove(watcher.id);
      const compact_revision = cause.compactRevision ?? 0;
      // As in etcd, this answer carries no revision.
      this.#send({ watch_id: watcher.id, canceled: true, compact_revision }, 0);
    }
    return true;
  }

  #sendEvents(watcher: Watcher, changes: readonly ChangeEvent[], revision: number): void {
    const { range, filters, id } = watcher;
    const wanted = changes.filter(({ type, kv }) => !filters.has(type) && isInside(kv.key, range));
    if (wanted.length === 0) return;
    watcher.isQuiet = false;
    const parts = watcher.fragment ? this.#fragments(wanted) : [wanted];
    for (const [i, part] of parts.entries()) {
      const fragment = i < parts.length - 1;
      this.#send({ watch_id: id, fragment, events: part.map(eventOf) }, revision);
    }
  }

  /** Splits the changes into as few fragments as the limit allows. One event always fits. */
  #fragments(changes: readonly ChangeEvent[]): readonly (readonly ChangeEvent[])[] {
    const parts: ChangeEvent[][] = [];
    let part: ChangeEvent[] = [];
    let bytes = 0;
    for (const change of changes) {
      const size = sizeOf(change);
      if (part.length > 0 && bytes + size > this.#context.limits.watchFragmentBytesMax) {
        parts.push(part);
        part = [];
        bytes = 0;
      }
      part.push(change);
      bytes += size;
    }
    return [...parts, part];
  }

  // ── progress ─────────────────────────────────────────────────────────────────────────────────

  #progress(): void {
    this.#progressWanted++;
    this.#answerProgress();
  }

  /** Answers progress requests once all watchers are at the same revision. */
  #answerProgress(): void {
    const { revision } = this.#context.member.feed;
    if (this.#progressWanted === 0 || !this.#isSynced(revision)) return;
    for (; this.#progressWanted > 0; this.#progressWanted--) {
      this.#send({ watch_id: NO_WATCH_ID }, revision);
    }
  }

  #isSynced(revision: number): boolean {
    for (const watcher of this.#watchers.values()) if (watcher.next <= revision) return false;
    return true;
  }

  /** Adds ±10% jitter, so streams do not all notify at once. */
  #armProgress(): void {
    if (this.#progressTimer !== null) return;
    const { clock, random, limits } = this.#context;
    const delayMs = limits.progressIntervalMs * (0.9 + (0.2 * random.uint32()) / 2 ** 32);
    this.#progressTimer = clock.setTimer(delayMs, () => {
      this.#progressTimer = null;
      this.#notifyProgress();
    });
  }

  #notifyProgress(): void {
    const { revision } = this.#context.member.feed;
    let isWanted = false;
    for (const watcher of this.#watchers.values()) {
      if (!watcher.progressNotify) continue;
      isWanted = true;
      if (watcher.isQuiet && watcher.next > revision)
        this.#send({ watch_id: watcher.id }, revision);
      watcher.isQuiet = true;
    }
    if (isWanted) this.#armProgress();
  }

  #send(response: Draft<WatchResponse>, revision: number): void {
    const header = headerOf(this.#context, revision);
    this.#stream.send(WATCH_RESPONSE.encode({ header, ...response }));
  }
}

/** Keys cannot be empty, so the smallest key is one zero byte. */
function rangeOf(key: Uint8Array, rangeEnd: Uint8Array): KeyRange {
  return keyRange(key.length === 0 ? new Uint8Array(1) : key, rangeEnd);
}

function eventOf({ type, kv, prevKv }: ChangeEvent): Draft<EventMessage> {
  return {
    type: type === 'put' ? EVENT_TYPE.PUT : EVENT_TYPE.DELETE,
    kv: keyValueOf(kv),
    prev_kv: prevKv === null ? null : keyValueOf(prevKv),
  };
}

/** Upper bound on the size of an event's numbers and tags. */
const EVENT_OVERHEAD_BYTES = 128;

function sizeOf({ kv, prevKv }: ChangeEvent): number {
  const before = prevKv === null ? 0 : prevKv.key.length + prevKv.value.length;
  return kv.key.length + kv.value.length + before + EVENT_OVERHEAD_BYTES;
}
