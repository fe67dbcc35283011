import { assert, IntMap } from '../lib/index.ts';
import type { ReadState } from '../raft/index.ts';
import type { Backlog } from './backlog.ts';
import type { ReadOutcome, Refusal } from './outcome.ts';

/** Receives a read's outcome, exactly once. */
export type ReadDone = (outcome: ReadOutcome) => void;

/** Reads that one round confirms together. */
interface Round {
  readonly startedMs: number;
  readonly waiters: readonly ReadDone[];
}

interface ConfirmedRound {
  readonly startedMs: number;
  readonly readIndex: number;
  /** The reads that were not served yet, the next one last. */
  readonly waiters: ReadDone[];
}

const CONFIRMED: ReadOutcome = { type: 'confirmed' };

/**
 * Linearizable reads on their way (thesis §6.4): gathered during a turn, confirmed together by one
 * round, then held until the state machine has reached the read index.
 */
export class PendingReads {
  /** Since the last `startRound`. */
  #gathered: ReadDone[] = [];
  /** Rounds in flight, by request id. Raft answers each within an election timeout. */
  readonly #rounds = new IntMap<Round>();
  /** Confirmed, waiting for the state machine; in the order of confirmation. */
  #confirmed: ConfirmedRound[] = [];
  #nextRequestId = 1;
  #count = 0;

  /** Reads that wait anywhere. */
  get count(): number {
    return this.#count;
  }

  backlog(nowMs: number): Backlog {
    const ageMs = nowMs - (this.#confirmed[0]?.startedMs ?? nowMs);
    return { count: this.#count, bytes: 0, ageMs };
  }

  add(done: ReadDone): void {
    this.#gathered.push(done);
    this.#count++;
  }

  /** Ends gathering; returns the fresh id to ask Raft with, or null when no read came. */
  startRound(startedMs: number): number | null {
    if (this.#gathered.length === 0) return null;
    const requestId = this.#nextRequestId++;
    this.#rounds.set(requestId, { startedMs, waiters: this.#gathered });
    this.#gathered = [];
    return requestId;
  }

  /** Raft's answer to one round. */
  confirm(state: ReadState, refusal: Refusal): void {
    const round = this.#rounds.get(state.requestId);
    assert(round !== undefined, 'a read round was answered twice', { state });
    this.#rounds.delete(state.requestId);
    if (state.readIndex === null) return this.#end(round.waiters, refusal);
    const { startedMs, waiters } = round;
    this.#confirmed.push({ startedMs, waiters: waiters.toReversed(), readIndex: state.readIndex });
  }

  /** Serves one read whose read index has been applied. False if there is none. */
  serveNext(applied: number): boolean {
    const at = this.#confirmed.findIndex(({ readIndex }) => readIndex <= applied);
    if (at < 0) return false;
    const { waiters } = this.#confirmed[at] as ConfirmedRound;
    if (waiters.length === 1) this.#confirmed.splice(at, 1);
    this.#count--;
    waiters.pop()?.(CONFIRMED);
    return true;
  }

  /** Refuses confirmed reads that began before `deadlineMs` and still wait for the state. */
  refuseOlderThan(deadlineMs: number): void {
    const ended = this.#confirmed.filter(({ startedMs }) => startedMs < deadlineMs);
    if (ended.length === 0) return;
    this.#confirmed = this.#confirmed.filter(({ startedMs }) => startedMs >= deadlineMs);
    for (const round of ended) this.#end(round.waiters.reverse(), { type: 'timeout' });
  }

  /** Refuses all, wherever they wait. */
  refuseAll(refusal: Refusal): void {
    const all = [
      ...this.#confirmed.flatMap((round) => round.waiters.reverse()),
      ...this.#rounds.values().flatMap((round) => round.waiters),
      ...this.#gathered,
    ];
    this.#gathered = [];
    this.#rounds.clear();
    this.#confirmed = [];
    this.#end(all, refusal);
  }

  #end(waiters: readonly ReadDone[], outcome: ReadOutcome): void {
    this.#count -= waiters.length;
    for (const done of waiters) done(outcome);
  }
}
