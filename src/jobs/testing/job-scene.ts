import type { Clerk } from '../../client/index.ts';
import { collectFirstWarnings } from '../../io/testing/warnings.ts';
import {
  type JobHandler,
  type JobHandlers,
  type Queue,
  queue,
  type WorkOptions,
} from '../../recipes/index.ts';
import { withVirtualCluster } from '../../sim/app/index.ts';

/* A queue in virtual time, for tests of one or a few jobs. */

export const HOUR_MS = 3_600_000;

export interface Scene {
  readonly clerk: Clerk;
  readonly jobs: Queue;
  /** Starts a worker, by default of `jobs`. Returns the function that stops it. */
  readonly work: (
    handler: JobHandler | JobHandlers,
    options?: WorkOptions,
    of?: Queue,
  ) => () => Promise<void>;
  /** The result or the error of a job, by default of `a`. */
  readonly end: (id?: string) => Promise<unknown>;
  /** The same for `a`, if that may take up to an hour. */
  readonly lateEnd: () => Promise<unknown>;
}

/** Returns a function that gives the present test's process warnings, one on each line. */
export function collectWarnings(): () => string {
  const warnings = collectFirstWarnings();
  return () =>
    warnings()
      .map((said) => `${said}\n`)
      .join('');
}

export function withQueue(body: (scene: Scene) => Promise<void>): Promise<void> {
  return withVirtualCluster(async ({ clerk }) => {
    const [jobs, stops] = [queue(clerk, 'q'), [] as (() => Promise<void>)[]];
    const work: Scene['work'] = (handler, options, of = jobs) => {
      const stopping = new AbortController();
      const all = { graceMs: 5_000, ...options, signal: stopping.signal };
      const working = of.work(handler, all);
      const stop = (): Promise<void> => {
        stopping.abort();
        return working;
      };
      stops.push(stop);
      return stop;
    };
    const end = (id = 'a') =>
      jobs.result(id, { signal: AbortSignal.timeout(60_000) }).catch(String);
    const lateEnd = () => jobs.result('a', { signal: AbortSignal.timeout(HOUR_MS) }).catch(String);
    await body({ clerk, jobs, work, end, lateEnd });
    for (const stop of stops) await stop();
  });
}

/** The queue has the job `a`. */
export function withJob(body: (scene: Scene) => Promise<void>): Promise<void> {
  return withQueue((scene) => scene.jobs.add(1, { id: 'a' }).then(() => body(scene)));
}

export function down(): never {
  throw new Error('503');
}
