import { afterFolder, type Located, placeOf, priorityOf, rankOf, runsOf } from '../format/index.ts';
import { MOVED_JOBS_MAX } from '../records/batches.ts';
import { firstEntries, type WorkerContext } from './context.ts';

/*
 * A job that becomes due again has the place of its `add`, because its order names its steps. So
 * jobs that poll could fill the front of `ready/` for ever, and so could the backlog of a group
 * with lanes. Each such job that is taken from the front therefore earns two takes at a cursor. The
 * cursor walks once through the jobs of that priority that were ready when it set out, and then
 * begins again. So it reaches each ready job.
 */

/** A job that returns after so many runs earns so many takes for the jobs behind it. */
const POLLING_RUNS = 2;
const EARNED_TAKES = 2;

/** A take at the cursor. */
export interface FairTake {
  readonly span: { readonly prefix: string; readonly from: string; readonly to: string };
  readonly jobs: number;
}

/** The rest of the cursor's walk. */
interface Walk {
  readonly priority: number | null;
  /** It skips the jobs that became ready after this revision. */
  readonly revision: number;
  from: string;
  readonly to: string;
}

export class FairTakes {
  readonly #context: WorkerContext;
  #earned = 0;
  #walk: Walk | null = null;

  constructor(context: WorkerContext) {
    this.#context = context;
  }

  /** Call it with the jobs of each take. */
  note(jobs: readonly Located[], take: FairTake | null): void {
    for (const { entry, job } of jobs) {
      const isReturning =
        take === null &&
        (job.limit !== undefined || runsOf(job) + (job.deferrals ?? 0) >= POLLING_RUNS);
      if (!isReturning && this.#walk === null) continue;
      const order = placeOf(entry.key);
      if (isReturning) {
        this.#earned = Math.min(this.#earned + EARNED_TAKES, MOVED_JOBS_MAX);
        if (this.#walk?.priority !== priorityOf(order))
          this.#walk = this.#walkFrom(order, entry.modRevision);
      }
      const walk = this.#walk;
      const next = `${this.#context.keys.ready}${order}\0`;
      if (walk?.priority === priorityOf(order) && next > walk.from) walk.from = next;
    }
  }

  /** True if the next take may be one at the cursor. */
  get isDue(): boolean {
    return this.#earned > 0;
  }

  /** Null if the next take should come from the front. */
  async plan(room: number): Promise<FairTake | null> {
    const context = this.#context;
    const { keys } = context;
    const limit = MOVED_JOBS_MAX;
    const walk = this.#walk;
    const wanted = Math.min(room, this.#earned);
    this.#earned -= wanted;
    const [front] = await firstEntries(
      context,
      { prefix: keys.ready },
      { keysOnly: true, limit: 1 },
    );
    // Even if all these jobs fit into the take, the completions before it may put others first.
    if (walk !== null && front !== undefined) {
      if (priorityOf(placeOf(front.key)) !== walk.priority) return null;
      while (walk.from < walk.to) {
        const span = { prefix: keys.ready, from: walk.from, to: walk.to };
        const page = await firstEntries(context, span, { keysOnly: true, limit });
        const isOld = page.map(({ modRevision }) => modRevision < walk.revision);
        const at = isOld.indexOf(true);
        const first = page[at];
        if (first !== undefined) {
          const jobs = [...isOld, false].indexOf(false, at) - at;
          return { span: { ...span, from: first.key }, jobs: Math.min(wanted, jobs) };
        }
        walk.from = page.length === limit ? `${page.at(-1)?.key}\0` : walk.to;
      }
    }
    this.#earned = 0;
    this.#walk = null;
    return null;
  }

  /** An order begins with the revision of its `add`. After an import, that can be any number. */
  #walkFrom(order: string, revision: number): Walk {
    const { ready } = this.#context.keys;
    const priority = priorityOf(order);
    const start = ready + rankOf(priority ?? undefined);
    const from = `${ready}${order}\0`;
    const now = start + String(revision).padStart(16, '0');
    const end = priority === null ? afterFolder(ready) : `${start}~`;
    return { priority, revision, from, to: from < now ? now : end };
  }
}
