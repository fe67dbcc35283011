import { type ChangeEvent, type KeyRange, keyRange } from '../api/index.ts';
import type { GrpcStream, GrpcStreamHandlers } from '../grpc/index.ts';
import type { Timer } from '../io/index.ts';
import type { Draft } from '../lib/index.ts';
import { compareBytes } from '../lib/index.ts';
import { decoded, type EtcdContext, headerOf, NO_LEADER } from './context.ts';
import { etcdError } from './errors.ts';
import { watchLeader } from './leader-watch.ts';
import {
  FILTER,
  WATCH_REQUEST,
  WATCH_RESPONSE,
  type WatchCreateRequest,
  type WatchResponse,
} from './messages/watch.ts';
import { eventsResponse } from './watch-events.ts';
import type { Follower, WatchHub } from './watch-hub.ts';
import { denialOf, NO_WATCH_ID, refusedWatcher } from './watch-refusal.ts';

interface Watcher extends Follower {
  readonly id: number;
  readonly skipsPuts: boolean;
  readonly skipsDeletes: boolean;
  readonly fragment: boolean;
  readonly progressNotify: boolean;
  /** Nothing was sent since the last round of progress notifications. */
  isQuiet: boolean;
}

/**
 * One Watch stream and its watchers. A watcher is a cursor that advances as its client reads. It
 * sees every change once and in order, or learns that its revision is compacted.
 */
export class WatchStream implements GrpcStreamHandlers {
  readonly #context: EtcdContext;
  readonly #hub: WatchHub;
  readonly #stream: GrpcStream;
  readonly #watchers = new Map<number, Watcher>();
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
    this.#leaderTimer = wantsLeader ? watchLeader(context, () => stream.end(NO_LEADER)) : null;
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
    this.#hub.resume();
  }

  onStopping(): void {
    this.#stream.end(etcdError('UNAVAILABLE', 'server stopped'));
  }

  onClosed(): void {
    this.#progressWanted = 0;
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
    const watcher = this.#watcher(request);
    this.#watchers.set(watcher.id, watcher);
    this.#hub.add(watcher, request.start_revision === 0 ? revision + 1 : request.start_revision);
    this.#send({ watch_id: watcher.id, created: true }, revision);
    if (watcher.progressNotify) this.#armProgress();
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
    return this.#watchers.size < watchersPerStreamMax
      ? null
      : `too many watchers on one stream: at most ${watchersPerStreamMax}; open another stream`;
  }

  #watcher(request: WatchCreateRequest): Watcher {
    const { key, range_end, filters } = request;
    const watcher: Watcher = {
      id: request.watch_id === 0 ? this.#freeId() : request.watch_id,
      range: rangeOf(key.slice(), range_end.slice()),
      prevKv: request.prev_kv,
      skipsPuts: filters.includes(FILTER.NOPUT),
      skipsDeletes: filters.includes(FILTER.NODELETE),
      fragment: request.fragment,
      progressNotify: request.progress_notify,
      isQuiet: true,
      isBlocked: this.#isBlocked,
      onEvents: (events, revision) => this.#sendEvents(watcher, events, revision),
      onCompacted: (compactRevision) => this.#cancelCompacted(watcher, compactRevision),
      onRightsChanged: () => this.#checkRights(watcher),
    };
    return watcher;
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
    const watcher = this.#watchers.get(id);
    if (watcher === undefined) return false;
    this.#watchers.delete(id);
    this.#hub.remove(watcher);
    this.#context.member.watches?.close();
    return true;
  }

  // ── following ────────────────────────────────────────────────────────────────────────────────

  /** Cancels the watcher if it has lost its rights. */
  #checkRights({ id, range }: Watcher): void {
    const { feed, refusalOf } = this.#context.member;
    const denial = denialOf(refusalOf({ read: range }));
    if (denial === null) return;
    this.#remove(id);
    this.#send({ watch_id: id, canceled: true, cancel_reason: denial }, feed.revision);
  }

  /** The client has to read first. */
  readonly #isBlocked = (): boolean => {
    if (this.#stream.bufferedBytes >= this.#context.limits.watchUnreadBytesMax) return true;
    if (!this.#stream.isCrowded) return false;
    // Reads on other streams are not reported here.
    this.#hub.resumeLater();
    return true;
  };

  #cancelCompacted({ id }: Watcher, compactRevision: number): void {
    this.#remove(id);
    // As in etcd, this answer carries no revision.
    this.#send({ watch_id: id, canceled: true, compact_revision: compactRevision }, 0);
  }

  #sendEvents(watcher: Watcher, changes: readonly ChangeEvent[], revision: number): void {
    const { id, prevKv, skipsPuts, skipsDeletes } = watcher;
    const isWanted = ({ type }: ChangeEvent): boolean =>
      !(type === 'put' ? skipsPuts : skipsDeletes);
    const wanted = skipsPuts || skipsDeletes ? changes.filter(isWanted) : changes;
    if (wanted.length === 0) return;
    watcher.isQuiet = false;
    const parts = watcher.fragment ? this.#fragments(wanted, prevKv) : [wanted];
    const header = headerOf(this.#context, revision);
    for (const [i, part] of parts.entries()) {
      const fragment = i < parts.length - 1;
      this.#stream.send(eventsResponse(part, { header, id, fragment, prevKv }));
    }
  }

  /** Splits the changes into as few fragments as the limit allows. One event always fits. */
  #fragments(
    changes: readonly ChangeEvent[],
    prevKv: boolean,
  ): readonly (readonly ChangeEvent[])[] {
    const parts: ChangeEvent[][] = [];
    let part: ChangeEvent[] = [];
    let bytes = 0;
    for (const change of changes) {
      const size = sizeOf(prevKv ? change : { ...change, prevKv: null });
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
  readonly #answerProgress = (): void => {
    if (this.#progressWanted === 0) return;
    if (!this.#isSynced()) return this.#hub.afterTurn(this.#answerProgress);
    const { revision } = this.#context.member.feed;
    for (; this.#progressWanted > 0; this.#progressWanted--) {
      this.#send({ watch_id: NO_WATCH_ID }, revision);
    }
  };

  #isSynced(): boolean {
    for (const watcher of this.#watchers.values()) if (!this.#hub.isSynced(watcher)) return false;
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
      if (watcher.isQuiet && this.#hub.isSynced(watcher))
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

/** Upper bound on the size of an event's numbers and tags. */
const EVENT_OVERHEAD_BYTES = 128;

function sizeOf({ kv, prevKv }: ChangeEvent): number {
  const before = prevKv === null ? 0 : prevKv.key.length + prevKv.value.length;
  return kv.key.length + kv.value.length + before + EVENT_OVERHEAD_BYTES;
}
