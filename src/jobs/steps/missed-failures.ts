import type { Timer } from '../../io/index.ts';
import { type StoredAttempts, type StoredCall, startOf } from '../format/index.ts';
import type { Call, CheckpointStore } from './checkpoint-store.ts';
import { toForce, withCheck } from './replay-check.ts';

/*
 * A step has failed for good, and the handler has answered with other steps, such as a refund. If
 * that step is renamed, a replay would run it again, skip the `catch`, and ship a refunded order.
 *
 * 1. A failure is *missed* if the handler has got to its place, but has called neither that step
 *    nor the steps that answered it. So a step whose failure was only swallowed can be removed.
 * 2. No new step begins while a failure is missed. After a minute, the attempt fails. A step that
 *    was added directly before the failed one looks like its new name, and fails too.
 * 3. The failure may itself be in the `catch` of an error that has ended the last attempt. The next
 *    attempt need not get there, so it stores a waiver.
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
  readonly #keysByPosition = new Map<number | undefined, string>();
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

  /** Call it for the stored row of each call, and then call `load`. */
  noteRow(key: string, row: StoredCall): void {
    const { position, isOptional, outer }: StoredAttempts = row;
    if (isOptional || outer !== undefined) return;
    const isWait = row.dueMs !== undefined && !key.startsWith(this.#store.keyOf('retries', ''));
    this.#calls.push({ key, row, isWait });
    if (position === undefined) return;
    this.#keysByPosition.set(position, key);
    if ('caught' in row) this.#uncalled.set(key, { key, row, isWait, position });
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
    const isNew = this.#uncalled.size > 0 && this.#store.row('retries', name) === null;
    return isNew ? this.#hold(what) : null;
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
    for (const wake of this.#onCall.splice(0)) wake();
  }

  async #hold(what: string): Promise<void> {
    const store = this.#store;
    // Otherwise the calls of a parallel branch could pass for the answer.
    const unpassed = new Set(
      this.#uncalled.values().filter((it) => !this.#laterThan(it).some(this.#isCalled)),
    );
    const find = () => this.#uncalled.values().find((it) => this.#isMissed(it, unpassed.has(it)));
    await store.order.untilReplayed();
    for (let failure = find(); failure !== undefined && !this.#isClosed; failure = find()) {
      if (this.#precedesThrow(failure)) {
        const waiver = store.guardKeyOf('waiver', CHECK + failure.position);
        await store.put({ [waiver]: { atMs: Date.now() } });
        this.#uncalled.delete(failure.key);
        continue;
      }
      this.#timer ??= this.#call.context.clock.setTimer(PATIENCE_MS, () =>
        this.#giveUp(what, find() ?? failure),
      );
      await new Promise<void>((wake) => this.#onCall.push(wake));
    }
    if (this.#onCall.length > 0) return;
    this.#timer?.cancel();
    this.#timer = null;
  }

  /** The answer consists of the first steps after the failure, or of all with `needsAll`. */
  #isMissed(failure: Failure, needsAll: boolean): boolean {
    const before = this.#keysByPosition.get(failure.row.seenPosition);
    if (before !== undefined && this.#store.order.deliveriesAt(before) === null) return false;
    const steps = this.#laterThan(failure).filter((it) => !it.isWait);
    const seenBy = ({ row }: Stored): number => row.seenPosition ?? startOf(row);
    const first = Math.min(...steps.map(seenBy));
    return steps.some((it) => (needsAll || seenBy(it) === first) && !this.#isCalled(it));
  }

  #precedesThrow(failure: Failure): boolean {
    const { attempts, errorFields } = this.#call.taken.job;
    const hasThrown = attempts > 0 && errorFields?.['replayCheck'] === undefined;
    return hasThrown && !this.#laterThan(failure).some((it) => it.isWait);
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
