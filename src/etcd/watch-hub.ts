import type { ChangesPage, KeyRange, StateFeed } from '../api/index.ts';
import type { Timer } from '../io/index.ts';
import type { EtcdContext } from './context.ts';
import type { EtcdLimits } from './limits.ts';

/** Delay before retrying followers that a slow client blocks. */
const LATER_MS = 50;

/** A reader that follows the history. */
export interface Follower {
  /**
   * Advances as far as this turn's pages and the client allow. Returns true if it can continue in
   * the next turn.
   */
  follow(pages: Pages): boolean;
  /** The next revision of each of its watchers. */
  readonly places: readonly number[];
}

/** Statistics about the watchers. */
export interface WatcherCounts {
  readonly watchers: number;
  /** Watchers that have not caught up. */
  readonly slow: number;
  /** Total revisions pending for the slow watchers. */
  readonly pending: number;
}

/** The pages of history read in one turn of the event loop. */
export interface Pages {
  /** The newest revision. */
  readonly revision: number;
  /**
   * The page that starts at `from`. It may include changes outside the range. Null if this turn's
   * read budget is spent.
   * @throws KvError COMPACTED.
   */
  next(wanted: WantedPage): ChangesPage | null;
}

export interface WantedPage {
  readonly from: number;
  readonly range: KeyRange;
  readonly prevKv: boolean;
}

/**
 * Wakes followers when the history grows. Nothing is queued: a follower is a cursor that advances
 * when its client can accept more. Up-to-date followers, usually all of them, share one read.
 * Lagging followers read their own pages, a limited number per turn.
 */
export class WatchHub {
  readonly #context: EtcdContext;
  readonly #followers = new Set<Follower>();
  /** The followers in round-robin order. Null if the list must be rebuilt. */
  #turns: readonly Follower[] | null = null;
  /** The follower that goes first in the next turn, because the last turn did not reach it. */
  #first = 0;
  /** The revision that shared reads have reached. Followers below it read their own pages. */
  #revision = 0;
  #isScheduled = false;
  #later: Timer | null = null;
  #unsubscribe: (() => void) | null = null;

  constructor(context: EtcdContext) {
    this.#context = context;
  }

  add(follower: Follower): void {
    this.#followers.add(follower);
    this.#turns = null;
    const { feed } = this.#context.member;
    this.#unsubscribe ??= feed.onApplied(() => {
      if (feed.revision > this.#revision) this.schedule();
    });
  }

  remove(follower: Follower): void {
    this.#followers.delete(follower);
    this.#turns = null;
    if (this.#followers.size > 0) return;
    this.#later?.cancel();
    this.#later = null;
    this.#unsubscribe?.();
    this.#unsubscribe = null;
  }

  count(): WatcherCounts {
    const { revision } = this.#context.member.feed;
    const places = [...this.#followers].flatMap((follower) => follower.places);
    const slow = places.filter((next) => next <= revision);
    const pending = slow.reduce((sum, next) => sum + revision - next + 1, 0);
    return { watchers: places.length, slow: slow.length, pending };
  }

  /** Schedules a turn because a follower can advance. */
  schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#context.clock.defer(() => {
      this.#isScheduled = false;
      this.#run();
    });
  }

  /** Schedules a delayed turn for blocked followers. */
  scheduleLater(): void {
    this.#later ??= this.#context.clock.setTimer(LATER_MS, () => {
      this.#later = null;
      this.schedule();
    });
  }

  #run(): void {
    const { member, limits } = this.#context;
    const pages = new TurnPages(member.feed, { liveFrom: this.#revision + 1, limits });
    const followers = this.#turns ?? [...this.#followers];
    this.#turns = followers;
    let again = false;
    for (let i = 0; i < followers.length; i++) {
      const at = (this.#first + i) % followers.length;
      if (followers[at]?.follow(pages) === true) again = true;
      if (pages.isSpent) {
        this.#first = at;
        return this.schedule();
      }
    }
    this.#revision = pages.reached;
    if (again) this.schedule();
  }
}

class TurnPages implements Pages {
  readonly revision: number;
  readonly #feed: StateFeed;
  readonly #limits: EtcdLimits;
  readonly #liveFrom: number;
  /** All changes since the last turn, with and without previous values. */
  readonly #live: { with: ChangesPage | null; without: ChangesPage | null } = {
    with: null,
    without: null,
  };
  #read = 0;

  constructor(feed: StateFeed, options: { liveFrom: number; limits: EtcdLimits }) {
    this.#feed = feed;
    this.#limits = options.limits;
    this.#liveFrom = options.liveFrom;
    this.revision = feed.revision;
  }

  /** True if this turn's read budget is spent. */
  get isSpent(): boolean {
    return this.#read > this.#limits.watchPagesPerTurnMax;
  }

  /** The revision that the shared pages reach. */
  get reached(): number {
    const { with: some, without: others } = this.#live;
    const end = this.revision + 1;
    return Math.min(some?.next ?? end, others?.next ?? end) - 1;
  }

  next(wanted: WantedPage): ChangesPage | null {
    if (wanted.from === this.#liveFrom) {
      const kind = wanted.prevKv ? 'with' : 'without';
      this.#live[kind] ??= this.#page({ ...wanted, range: EVERYTHING });
      return this.#live[kind];
    }
    this.#read++;
    return this.isSpent ? null : this.#page(wanted);
  }

  #page(wanted: WantedPage): ChangesPage {
    const { watchPageChangesMax: changesMax, watchPageBytesMax: bytesMax } = this.#limits;
    return this.#feed.changes({ ...wanted, changesMax, bytesMax });
  }
}

const EVERYTHING: KeyRange = { from: new Uint8Array(0), to: null };
