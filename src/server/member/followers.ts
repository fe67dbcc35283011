import {
  type Caller,
  type Changes,
  type ChangesResult,
  changesRequestOf,
  changesResultOf,
  type ErrorResult,
  encodeAnswer,
  isSingleKey,
  type KeyRange,
  KvError,
  type Reply,
  type StateFeed,
  type Withdraw,
} from '../../api/index.ts';
import type { Clock, Timer } from '../../io/index.ts';
import { bytesKey, compareBytes, rethrow } from '../../lib/index.ts';
import { FOLLOW_LIMITS, type FollowLimits } from '../limits.ts';

/** A query for changes, with a start revision and a time to wait. */
export type WaitingQuery = Changes & { readonly from: number };

/** Dependencies of `Followers`. */
export interface FollowersParts {
  readonly feed: StateFeed;
  readonly clock: Clock;
  /** The refusal if the user may not read the range in the current state; null if allowed. */
  readonly refusalOf: (caller: Caller | null | undefined, range: KeyRange) => KvError | null;
  /** Calls `done` when this member has all that was acknowledged: null, or an encoded refusal. */
  readonly confirm: (done: (refusal: Uint8Array | null) => void) => void;
  /** The answer for an exception in one follower's read. Default: it is thrown. */
  readonly failed?: (error: unknown) => ErrorResult;
  readonly refusals: FollowerRefusals;
  /** Default FOLLOW_LIMITS. */
  readonly limits?: Partial<FollowLimits>;
}

/** Encoded refusals. */
export interface FollowerRefusals {
  /** The member stops. */
  readonly stopped: Uint8Array;
  /** It has too many followers. */
  readonly overloaded: Uint8Array;
  /** The follower is gone. */
  readonly withdrawn: Uint8Array;
}

interface Follower {
  readonly query: WaitingQuery;
  readonly caller: Caller | null | undefined;
  readonly reply: Reply;
  readonly timer: Timer;
  /** No changes are left to report below this revision, or up to `#reached`. */
  readonly from: number;
}

/** The current answer for a follower. */
interface Look {
  readonly answer: ChangesResult | ErrorResult;
  /** False if the answer only says "nothing yet". */
  readonly isNews: boolean;
}

const EVERYTHING = { from: new Uint8Array(0), to: null } as const;

/**
 * Queries that wait for changes. Nothing is queued: a follower is a position in the history. It
 * gets the changes found there, and asks again with a new position.
 *
 * The changes of one turn are scanned once for all followers. Each affected follower then does its
 * own read. A follower that times out gets "no changes" only after a quorum has confirmed it. A
 * partitioned member therefore cannot keep its followers on stale data.
 */
export class Followers {
  readonly #parts: FollowersParts;
  /** Followers of a single key, by key. */
  readonly #byKey = new Map<string, Set<Follower>>();
  /** Followers of ranges. */
  readonly #ranges = new Set<Follower>();
  readonly #followersMax: number;
  #count = 0;
  /** All followers know the changes up to this revision. */
  #reached: number;
  #isScheduled = false;
  #isClosed = false;

  constructor(parts: FollowersParts) {
    this.#parts = parts;
    this.#followersMax = parts.limits?.followersMax ?? FOLLOW_LIMITS.followersMax;
    this.#reached = parts.feed.revision;
    parts.feed.onApplied(() => this.#schedule());
  }

  /**
   * Answers as soon as there are changes, or when the query times out. The returned function
   * cancels the wait, so that no quorum is asked for a client that is gone.
   */
  follow(query: WaitingQuery, reply: Reply, caller?: Caller | null): Withdraw | undefined {
    const { clock, refusals } = this.#parts;
    if (this.#isClosed) return void reply(refusals.stopped);
    const { answer, isNews } = this.#look({ query, caller }, query.from);
    if (isNews) return void reply(encodeAnswer(answer));
    if (this.#count >= this.#followersMax) return void reply(refusals.overloaded);
    const timer = clock.setTimer(query.waitMs, () => this.#timeIsOver(follower));
    const from = answer.type === 'changes' ? answer.next : query.from;
    // The range is a view, which would keep the client's whole message in memory.
    const range = { from: query.range.from.slice(), to: query.range.to?.slice() ?? null };
    const follower: Follower = { query: { ...query, range }, caller, reply, timer, from };
    this.#add(follower);
    return () => {
      if (this.#remove(follower)) reply(refusals.withdrawn);
    };
  }

  /** Refuses all waiting queries. Safe to call twice. */
  close(): void {
    this.#isClosed = true;
    for (const follower of this.#all()) {
      this.#remove(follower);
      follower.reply(this.#parts.refusals.stopped);
    }
  }

  // ── something was applied ────────────────────────────────────────────────────────────────────

  #schedule(): void {
    if (this.#isScheduled || this.#isClosed) return;
    if (this.#parts.feed.revision <= this.#reached) return;
    this.#isScheduled = true;
    this.#parts.clock.defer(() => {
      this.#isScheduled = false;
      this.#run();
    });
  }

  #run(): void {
    const from = this.#reached + 1;
    for (const follower of this.#concerned()) {
      const { answer, isNews } = this.#look(follower, Math.max(from, follower.from));
      if (!isNews) continue;
      this.#remove(follower);
      follower.reply(encodeAnswer(answer));
    }
    this.#schedule();
  }

  /** The followers affected by the next page of the history. */
  #concerned(): ReadonlySet<Follower> {
    const { feed } = this.#parts;
    const concerned = new Set<Follower>();
    if (this.#count === 0) {
      this.#reached = feed.revision;
      return concerned;
    }
    const from = this.#reached + 1;
    const everything = { range: EVERYTHING, from, skip: 0, prevKv: false, waitMs: 0 };
    try {
      const request = changesRequestOf({ type: 'changes', ...everything }, feed.revision);
      const { events, next } = feed.changes(request);
      for (const { kv } of events) {
        for (const follower of this.#byKey.get(bytesKey(kv.key)) ?? []) concerned.add(follower);
      }
      const keys = this.#ranges.size === 0 ? [] : events.map(({ kv }) => kv.key).sort(compareBytes);
      for (const follower of this.#ranges) {
        if (hasKeyIn(keys, follower.query.range)) concerned.add(follower);
      }
      this.#reached = next - 1;
      return concerned;
    } catch (cause) {
      if (!isCompacted(cause)) throw cause;
      this.#reached = feed.revision;
      return new Set(this.#all());
    }
  }

  // ── one follower ─────────────────────────────────────────────────────────────────────────────

  #look({ query, caller }: Pick<Follower, 'query' | 'caller'>, from: number): Look {
    const { feed, refusalOf, failed = rethrow } = this.#parts;
    const { revision } = feed;
    try {
      const denial = refusalOf(caller, query.range);
      if (denial !== null) return { answer: answerOf(denial), isNews: true };
      const page = feed.changes(changesRequestOf({ ...query, from }, revision));
      const isNews = page.events.length > 0 || page.next <= revision;
      return { answer: changesResultOf(query, page, revision), isNews };
    } catch (cause) {
      if (!isCompacted(cause)) return { answer: failed(cause), isNews: true };
      const { compactRevision } = cause;
      return {
        answer: { ...answerOf(cause), compactRevision: compactRevision ?? 0 },
        isNews: true,
      };
    }
  }

  #timeIsOver(follower: Follower): void {
    this.#remove(follower);
    // The shared scan no longer covers this follower, so it reads all later changes itself.
    const from = Math.max(follower.from, this.#reached + 1);
    this.#parts.confirm((refusal) => {
      if (refusal !== null) return follower.reply(refusal);
      follower.reply(encodeAnswer(this.#look(follower, from).answer));
    });
  }

  #add(follower: Follower): void {
    this.#count++;
    const { range } = follower.query;
    if (!isSingleKey(range)) {
      this.#ranges.add(follower);
      return;
    }
    const key = bytesKey(range.from);
    this.#byKey.set(key, (this.#byKey.get(key) ?? new Set()).add(follower));
  }

  /** Returns false if the follower is no longer waiting. */
  #remove(follower: Follower): boolean {
    const key = bytesKey(follower.query.range.from);
    const same = this.#byKey.get(key);
    if (!this.#ranges.delete(follower) && same?.delete(follower) !== true) return false;
    if (same?.size === 0) this.#byKey.delete(key);
    this.#count--;
    follower.timer.cancel();
    return true;
  }

  #all(): Follower[] {
    return [...this.#ranges, ...[...this.#byKey.values()].flatMap((same) => [...same])];
  }
}

/** `keys` are sorted. A search keeps many followers of ranges from multiplying the work. */
function hasKeyIn(keys: readonly Uint8Array[], { from, to }: KeyRange): boolean {
  let [low, high] = [0, keys.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (compareBytes(keys[middle] as Uint8Array, from) < 0) low = middle + 1;
    else high = middle;
  }
  const first = keys[low];
  return first !== undefined && (to === null || compareBytes(first, to) < 0);
}

function answerOf({ code, message }: KvError): ErrorResult {
  return { type: 'error', code, message, leader: null };
}

function isCompacted(cause: unknown): cause is KvError {
  return cause instanceof KvError && cause.code === 'COMPACTED';
}
