import {
  type ChangeEvent,
  type Changes,
  type ChangesResult,
  KvError,
  validateQuery,
} from '../api/index.ts';
import { expectSignal } from './arguments.ts';
import { type CallOptions, type Core, refuse } from './core.ts';
import { CLERK_LIMITS } from './limits.ts';
import { integer, keyRangeOf, type Span } from './request.ts';
import { type Entry, entryOf, expectType } from './result.ts';
import { formatOf, type Out, outOf, type ValueAs } from './text.ts';

/** What to watch of a span. */
export interface WatchOptions<A extends ValueAs> extends CallOptions {
  /**
   * Begin with this revision, which may be in the past or not exist yet. Default: behind the newest
   * revision at the time of the call, so that every change made afterwards is seen.
   */
  readonly fromRevision?: number;
  /** Say also what each key was before. Default: false. */
  readonly prevKv?: boolean;
  /** Give out batches without events too, every few seconds while nothing happens. */
  readonly progress?: boolean;
  /** Default: `text`, which refuses what is not UTF-8. */
  readonly as?: A;
}

/** What became of one key. */
export type WatchEvent<A extends ValueAs = 'text'> = {
  /** What the key was before, if that was asked for, there was something and is not compacted. */
  readonly prev: Entry<A> | null;
} & (
  | { readonly type: 'put'; readonly entry: Entry<A> }
  | { readonly type: 'delete'; readonly key: Out<A>; readonly revision: number }
);

/** Whole revisions: what one command did is in one batch. */
export interface WatchBatch<A extends ValueAs = 'text'> {
  /** Every change of the span up to this revision was given out. Ascending. */
  readonly revision: number;
  /** In order of revision. */
  readonly events: readonly WatchEvent<A>[];
}

/**
 * Follows the changes of a span: every one of them, once, in order, over reconnects and changes of
 * the leader, for as long as it takes. It is a place in the history and keeps nothing: a batch is
 * fetched when it is asked for, so a slow reader costs nobody memory. It may be left with `break`.
 * Iterating ends with a KvError: COMPACTED when the history there is gone (`compactRevision` is the
 * oldest that can be watched from), CLUSTER_REPLACED when the cluster was restored or begun anew,
 * CANCELLED_NOT_APPLIED after the signal, CLOSED with the clerk.
 */
export class Watch<A extends ValueAs = 'text'> implements AsyncIterableIterator<WatchBatch<A>> {
  readonly #core: Core;
  readonly #span: Span;
  readonly #options: WatchOptions<A>;
  readonly #batches: AsyncGenerator<WatchBatch<A>, undefined, undefined>;
  /** Ends the question under way: aborted when the watch is left, or called off. */
  readonly #ending = new AbortController();
  /** Of the core when the watch began: its revisions are those of that cluster. */
  readonly #replacement: KvError | null;
  #from: number;
  #isLeft = false;

  /** Use `clerk.watch`. */
  constructor(
    core: Core,
    watched: { readonly span: Span; readonly options: WatchOptions<A>; readonly from: number },
  ) {
    this.#core = core;
    this.#replacement = core.replacement;
    this.#span = watched.span;
    this.#options = watched.options;
    this.#from = watched.from;
    this.#batches = this.#run();
  }

  /** Where a watch has to begin to go on behind the last batch: everything below was given out. */
  get nextRevision(): number {
    return this.#from;
  }

  /** The next batch; waits for it. */
  next(): Promise<IteratorResult<WatchBatch<A>, undefined>> {
    return this.#batches.next();
  }

  /** Leaves the watch, also while a batch is waited for: that wait ends as done. Twice is safe. */
  async return(): Promise<IteratorReturnResult<undefined>> {
    this.#isLeft = true;
    this.#ending.abort();
    await this.#batches.return(undefined);
    return { done: true, value: undefined };
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.return();
  }

  async *#run(): AsyncGenerator<WatchBatch<A>, undefined, undefined> {
    const { signal, progress = false } = this.#options;
    const callOff = (): void => this.#ending.abort(signal?.reason);
    signal?.addEventListener('abort', callOff);
    if (signal?.aborted === true) callOff();
    try {
      for (;;) {
        const batch = await this.#fetch();
        if (batch.events.length > 0 || progress) yield batch;
      }
    } catch (error) {
      if (this.#isLeft) return undefined;
      throw error;
    } finally {
      signal?.removeEventListener('abort', callOff);
    }
  }

  /** Events of whole revisions; none when there was no news for a while. */
  async #fetch(): Promise<WatchBatch<A>> {
    const asked = {
      range: keyRangeOf(this.#span),
      prevKv: this.#options.prevKv ?? false,
      waitMs: CLERK_LIMITS.watchWaitMs,
      cluster: this.#replacement,
      signal: this.#ending.signal,
    };
    for (;;) {
      const fetched = await fetchRevisions(this.#core, { ...asked, from: this.#from });
      const events = fetched.events.map((event) => this.#eventOf(event));
      this.#from = fetched.next;
      if (events.length > 0 || fetched.isCaughtUp) return { revision: fetched.next - 1, events };
    }
  }

  #eventOf({ type, kv, prevKv }: ChangeEvent): WatchEvent<A> {
    const as = formatOf(this.#options);
    const prev = prevKv === null ? null : entryOf(prevKv, as);
    if (type === 'put') return { type, entry: entryOf(kv, as), prev };
    return { type, key: outOf(kv.key, as, 'the key'), revision: kv.modRevision, prev };
  }
}

/**
 * A watch at its place in the history.
 * @throws KvError INVALID_ARGUMENT, and like a read when it has to ask for the newest revision.
 */
export async function openWatch<A extends ValueAs>(
  core: Core,
  span: Span,
  options: WatchOptions<A>,
): Promise<Watch<A>> {
  expectSignal(options.signal);
  const range = keyRangeOf(span);
  const { fromRevision, prevKv = false } = options;
  const query = { type: 'changes', range, from: null, skip: 0, prevKv, waitMs: 0 } as const;
  if (fromRevision !== undefined) {
    const from = integer(fromRevision, 'fromRevision', 1);
    refuse('watch', validateQuery({ serializable: false, query: { ...query, from } }));
    return new Watch(core, { span, options, from });
  }
  const answer = await core.ask('watch', { serializable: false, query }, options);
  const { next } = expectType(answer, 'changes', { what: 'watch', repeatedSeq: null });
  return new Watch(core, { span, options, from: next });
}

/** A request for the history from revision `from` on. */
interface HistoryRequest extends Pick<Changes, 'range' | 'prevKv' | 'waitMs'> {
  readonly from: number;
  /** `core.replacement` when the revision was learnt. */
  readonly cluster: KvError | null;
  readonly signal: AbortSignal;
}

/**
 * The events of some whole revisions, and the revision to ask for next.
 * @throws KvError COMPACTED, CLUSTER_REPLACED; as a read, but without a deadline.
 */
export async function fetchRevisions(
  core: Core,
  request: HistoryRequest,
): Promise<{
  readonly events: ChangeEvent[];
  readonly next: number;
  readonly isCaughtUp: boolean;
}> {
  const events: ChangeEvent[] = [];
  let place = { from: request.from, skip: 0 };
  for (;;) {
    const page = await fetchPage(core, { ...request, ...place });
    for (const event of page.events) events.push(event);
    place = { from: page.next, skip: page.skip };
    // The changes of one revision that fill several answers belong together.
    if (page.skip > 0) continue;
    return { events, next: place.from, isCaughtUp: page.next > page.revision };
  }
}

async function fetchPage(
  core: Core,
  { cluster, signal, ...query }: HistoryRequest & Pick<Changes, 'skip'>,
): Promise<ChangesResult> {
  for (;;) {
    if (core.replacement !== cluster) throw core.replacement;
    try {
      const answer = await core.poll({ type: 'changes', ...query }, signal);
      return expectType(answer, 'changes', { what: 'watch', repeatedSeq: null });
    } catch (error) {
      // The longest time that a timer can carry is over; a watch has no deadline.
      if (!(error instanceof KvError && error.code === 'DEADLINE_NOT_APPLIED')) throw error;
    }
  }
}
