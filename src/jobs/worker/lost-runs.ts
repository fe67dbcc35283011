import type { WatchEvent } from '../../client/index.ts';
import { utf8Bytes } from '../../lib/index.ts';
import { encode } from '../format/index.ts';
import { untilChange } from '../records/changes.ts';
import { accessOf, type WorkerContext } from '../run/context.ts';
import type { Run } from './run.ts';
import type { StoppingRuns } from './stopping-runs.ts';

/** Aborts the runs of a worker whose jobs were cancelled, or deleted by hand. */
export class LostRuns {
  readonly #context: WorkerContext;
  /** The runs whose handlers may execute. */
  readonly #runs: () => Run[];
  /** This worker's taken keys at the last look. */
  #held = { revision: 0, keys: new Set<string>() };

  constructor(context: WorkerContext, runs: () => Run[]) {
    this.#context = context;
    this.#runs = runs;
  }

  isLost({ taken: { entry } }: Run): boolean {
    return entry.modRevision <= this.#held.revision && !this.#held.keys.has(entry.key);
  }

  async followCancels(
    registered: number,
    stopping: StoppingRuns,
    spawn: (task: Promise<unknown>) => void,
  ): Promise<never> {
    const { clerk, keys, worker, signal } = this.#context;
    const span = { prefix: keys.cancelled };
    const markOf = (key: string) => encode({ cancelledFrom: key.slice(keys.root.length) });
    const start = markOf(keys.takenBy(worker)).slice(0, -'"}'.length);
    const hints = { valuePrefix: utf8Bytes(start) };
    /** Returns true if the job is this worker's, but has no run to abort yet. */
    const abortRun = (event: WatchEvent): boolean => {
      if (event.type !== 'put' || !event.entry.value.startsWith(start)) return false;
      const { key, modRevision } = event.entry;
      const id = key.slice(keys.cancelled.length);
      const runs = this.#runs().filter(
        ({ taken }) => taken.job.id === id && taken.entry.modRevision < modRevision,
      );
      for (const run of runs) spawn(run.lose());
      if (runs.some((run) => stopping.excludesOthers(run))) spawn(stopping.release());
      return !runs.some(({ taken }) => markOf(taken.entry.key) === event.entry.value);
    };
    for (let after = registered; ;) {
      await untilChange(clerk, { span, after, signal, hints }, (events) => events.some(abortRun));
      after = await this.look();
      spawn(stopping.release());
    }
  }

  /** Compares the runs with this worker's keys, and returns the revision of that read. */
  async look(): Promise<number> {
    const span = { prefix: this.#context.keys.takenBy(this.#context.worker) };
    const { entries, revision } = await accessOf(this.#context).range(span, { keysOnly: true });
    if (revision > this.#held.revision)
      this.#held = { revision, keys: new Set(entries.map(({ key }) => key)) };
    const lost = this.#runs().filter((run) => this.isLost(run));
    await Promise.all(lost.map((run) => run.lose()));
    return revision;
  }
}
