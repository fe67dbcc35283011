/** Moves of jobs for the fuzzers. They use few names, so that jobs meet each other. */
import {
  JOB_ENDS,
  JOB_LIMITS,
  JOB_LISTS,
  type JobMove,
  KEEP_HISTORY,
  type ReadJobs,
} from '../../api/index.ts';
import type { Prng } from '../../lib/index.ts';
import { text } from './harness.ts';

const { nameBytesMax, priorityMax, timeMsMax } = JOB_LIMITS;
const IDS = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h', 'a\0', '\0', '\xfe\xff'];
const NAMES = ['', '', 'x', 'y', '\xff'];
const LEASES = [1n, 1n, 2n, 3n, 2n ** 64n - 1n];

export class HostileMoves {
  readonly #prng: Prng;
  readonly #revisionOf: (id: string) => number;

  /** `revisionOf` guesses the revision of a job. */
  constructor(prng: Prng, revisionOf: (id: string) => number) {
    this.#prng = prng;
    this.#revisionOf = revisionOf;
  }

  move(): JobMove {
    const name = this.#prng.chance(0.02) ? 'i'.repeat(nameBytesMax) : this.#pick(IDS);
    const fence = { id: text(name), revision: this.#revisionOf(name) };
    const texts = { ...fence, status: this.#name(), body: this.#name() };
    const [lingerMs, priority, dueMs] = [this.#time(), this.#priority(), this.#time()];
    const ratePerMs = this.#time();
    const makers: Record<JobMove['type'], () => JobMove> = {
      add: () => this.#add(fence.id),
      take: () => {
        const lease = this.#pick(LEASES);
        const wishes = { onlyAhead: this.#prng.chance(0.1), offerMs: this.#time() };
        return { type: 'take', lease, slots: this.#pick([0, 1, 1, 3, 1_000]), ...wishes };
      },
      report: () => ({ type: 'report', ...texts }),
      requeue: () => {
        const flags = { isUnused: this.#flag(), isForced: this.#flag(), awaits: [this.#name()] };
        return { type: 'requeue', ...texts, lingerMs, priority, dueMs, ...flags };
      },
      end: () => {
        const kept = { keepMs: this.#time(), keepsData: this.#flag(), hasSteps: this.#flag() };
        return { type: 'end', ...texts, lingerMs, state: this.#pick(JOB_ENDS), ...kept };
      },
      release: () => ({
        type: 'release',
        ...fence,
        revision: Math.max(0, fence.revision - this.#prng.below(4)),
      }),
      send: () => {
        const event = { name: this.#name(), value: this.#name(), eventsMax: this.#prng.below(3) };
        return { type: 'send', id: fence.id, key: this.#name(), ...event };
      },
      book: () => ({ type: 'book' }),
      limit: () => {
        const rateJobs = ratePerMs === 0 ? 0 : 1 + this.#prng.below(5);
        return { type: 'limit', concurrency: this.#prng.below(5), rateJobs, ratePerMs };
      },
      pause: () => ({ type: 'pause', isPaused: this.#prng.chance(0.2) }),
      tick: () => ({ type: 'tick', wallMs: this.#time() }),
    };
    const { add, take, requeue, end } = makers;
    return this.#pick(this.#flag() ? Object.values(makers) : [add, add, take, requeue, end])();
  }

  read(root: Uint8Array): ReadJobs {
    const statusOnly = this.#prng.chance(0.2);
    const page = { limit: statusOnly ? 0 : this.#prng.below(5), after: this.#name() };
    const list = this.#pick(['all', ...JOB_LISTS] as const);
    const ids = [text(this.#pick(IDS))];
    return { type: 'readJobs', root, ids, statusOnly, list, ...page, descending: this.#flag() };
  }

  #add(id: Uint8Array): JobMove {
    return {
      ...{ type: 'add', id, key: this.#name(), priority: this.#priority(), dueMs: this.#time() },
      ...{ group: this.#name(), groupConcurrency: this.#prng.below(3) },
      ...{ deduplication: this.#name(), replaces: this.#flag(), isAhead: this.#prng.chance(0.2) },
      ...{ addedMs: this.#time(), delayMsMax: this.#flag() ? null : this.#time() },
      ...{ keepMs: this.#time(), keepHistory: this.#pick(KEEP_HISTORY), body: this.#name() },
      data: new Uint8Array(this.#pick([0, 5, 512, 513])),
    };
  }

  #name(): Uint8Array {
    return this.#prng.chance(0.005)
      ? new Uint8Array(nameBytesMax).fill(255)
      : text(this.#pick(NAMES));
  }

  #priority(): number {
    return this.#pick([0, 0, 0, 1, 2, priorityMax]);
  }

  #time(): number {
    return this.#prng.chance(0.02) ? timeMsMax : this.#pick([0, 0, 0, 1, 100, 3_000]);
  }

  #flag(): boolean {
    return this.#prng.chance(0.5);
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#prng.below(choices.length)] as T;
  }
}
