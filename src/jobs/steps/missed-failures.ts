import type { Timer } from '../../io/index.ts';
import { type StoredAttempts, type StoredCall, startOf } from '../format/index.ts';
import type { Call, CheckpointStore } from './checkpoint-store.ts';
import { toForce, withCheck } from './replay-check.ts';

/*
 * A step has failed for good, and the handler has answered with other steps, such as a refund. If
 * that step is renamed, a replay would run it again, skip the `catch`, and ship a refunded order.
 *
 * 1. A failure is *missed* while the handler has called neither that step nor all steps that began
 *    after it. A step counts from its start, because seen-failures.ts then leaves a mark.
 *    So a swallowed failure can be removed.
 * 2. A new step that is called meanwhile waits for the call of the failed step. After a minute, the
 *    attempt fails. Any new step may be the new name, because the calls before it may have changed
 *    too. A later call of the refund does not help: a timer or another failure can lead there.
 */

/** A parallel branch may call the step after an `await` of its own. */
const PATIENCE_MS = 60_000;
/** The check of all failures up to a position. */
const CHECK = 'failed steps up to ';

interface Stored {
  readonly key: string;
  readonly row: StoredCall;
  readonly isWait: boolean;
}

interface Failure extends Stored {
  readonly position: number;
  /** The calls that began after it. Computed on first use. */
  later?: readonly Stored[];
}

/** The stored failures of steps that one call of a handler has not called. */
export class MissedFailures {
  readonly #call: Call;
  readonly #store: CheckpointStore;
  readonly #calls: Stored[] = [];
  /** By key. */
  readonly #uncalled = new Map<string, Failure>();
  #lastPosition = 0;
  /** These functions wake the new steps that wait. */
  readonly #onCall: (() => void)[] = [];
  #timer: Timer | null = null;
  #isClosed = false;

  constructor(call: Call, store: CheckpointStore) {
    this.#call = call;
    this.#store = store;
  }

  /** Call it for each stored row of a call and for each mark, and then call `load`. */
  noteRow(key: string, row: StoredCall): void {
    const { position, isOptional, outer }: StoredAttempts = row;
    if (isOptional || outer !== undefined) return;
    const isWait = row.dueMs !== undefined && !key.startsWith(this.#store.keyOf('retries', ''));
    this.#calls.push({ key, row, isWait });
    if (position !== undefined && 'caught' in row)
      this.#uncalled.set(key, { key, row, isWait, position });
  }

  load(): void {
    if (this.#uncalled.size === 0) return;
    const { history, rows } = this.#store;
    const waiver = this.#store.guardKeyOf('waiver', CHECK);
    const waivers = rows.keys().filter((key) => key.startsWith(waiver));
    const waived = Math.max(0, ...waivers.map((key) => Number(key.slice(waiver.length))));
    for (const { key, row, position } of this.#uncalled.values()) {
      this.#lastPosition = Math.max(this.#lastPosition, position);
      if (position <= waived || history.hasCalled(key) || history.isUndone(startOf(row)))
        this.#uncalled.delete(key);
    }
  }

  /** Takes the key of a call's outcome. */
  noteCall(key: string): void {
    this.#uncalled.delete(key);
    for (const wake of this.#onCall.splice(0)) wake();
  }

  /** Await it before an attempt. Null if that may begin now. */
  untilFound({ name, what }: { name: string; what: string }): Promise<void> | null {
    return this.#uncalled.size === 0 || this.#store.hasBegun(name) ? null : this.#hold(what);
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
    for (const wake of this.#onCall.splice(0)) wake();
  }

  async #hold(what: string): Promise<void> {
    const missed = [...this.#uncalled.values()].filter((it) => this.#isMissed(it));
    const find = () => missed.find((it) => !this.#isCalled(it));
    await this.#store.order.untilReplayed();
    for (let failure = find(); failure !== undefined && !this.#isClosed; failure = find()) {
      this.#timer ??= this.#call.context.clock.setTimer(PATIENCE_MS, () =>
        this.#giveUp(what, find() ?? failure),
      );
      await new Promise<void>((wake) => this.#onCall.push(wake));
    }
    if (this.#onCall.length > 0) return;
    this.#timer?.cancel();
    this.#timer = null;
  }

  #isMissed(failure: Failure): boolean {
    const later = this.#laterThan(failure);
    if (later.length > 0) return later.some((it) => !it.isWait && !this.#isCalled(it));
    // Releases up to 0.9.0 have left no marks, and have only noted that some work began.
    return this.#store.row('retries', this.#store.nameOf(failure.key))?.isHandled === true;
  }

  #laterThan(failure: Failure): readonly Stored[] {
    // Releases up to 0.5.0 have stored no `seenPosition`.
    failure.later ??= this.#calls.filter(({ row }) =>
      row.seenPosition === undefined
        ? startOf(row) > startOf(failure.row) && startOf(row) >= failure.row.atMs
        : row.seenPosition >= failure.position,
    );
    return failure.later;
  }

  readonly #isCalled = ({ key }: Stored): boolean => this.#store.history.hasCalled(key);

  #giveUp(what: string, { key }: Failure): void {
    const old = JSON.stringify(this.#store.nameOf(key));
    const said = `${what} is new, and could repeat step ${old}`;
    const why = 'whose failure was followed by other steps, and which is not called any more';
    const advice = 'Bring the old name back or mend the slow await, and retry the job';
    const forcing = toForce(this.#call, 'run the new step');
    const error = new Error(`${said}, ${why}. ${advice}. ${forcing}`);
    this.#call.interrupt(withCheck(error, CHECK + this.#lastPosition));
  }
}
