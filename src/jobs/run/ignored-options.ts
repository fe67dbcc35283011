import { KvError } from '../../api/index.ts';
import { noEffect } from '../../client/internal.ts';
import { warnOnce } from '../../io/index.ts';
import { unknownOptions } from '../../options/index.ts';
import { checkOptions, grouped } from '../../work/index.ts';
import type { StoredJob } from '../format/index.ts';
import { checkBackoff, type Kept } from '../producer/options.ts';
import { QUEUE_LIMITS } from '../records/limits.ts';
import type { ChildOptions, StepOptions, WorkOptions } from './context.ts';
import { ADD_RULES, CHILD_RULES, QUEUE_RULES, STEP_RULES, WORK_RULES } from './rules.ts';

/* Tells the user of options that stand in the wrong place, or that another option switches off. */

/** Jobs may have values of their own. After so many without the worker's value, none has got it. */
const UNMATCHED_JOBS_MAX = 100;
const PLACES = { queue: QUEUE_RULES, add: ADD_RULES, work: WORK_RULES };

/** @throws KvError INVALID_ARGUMENT for an option of another call, with the name of that call. */
export function refuseMisplaced(what: string, given: unknown, place: keyof typeof PLACES): void {
  if (unknownOptions(given, PLACES[place]).length === 0) return;
  for (const [name, value] of Object.entries(Object(given))) {
    if (value === undefined || Object.hasOwn(PLACES[place], name)) continue;
    const right = Object.entries(PLACES).flatMap(([call, rules]) =>
      Object.hasOwn(rules, name) ? call : [],
    );
    if (right.length === 0) continue;
    const process = place === 'work' ? ', in the process that adds the jobs' : '';
    const advice = `give it to ${right.join(' or ')}${process}`;
    throw new KvError('INVALID_ARGUMENT', `${what}: unknown option "${name}" (${advice})`);
  }
}

export function checkWorkOptions(what: string, options: WorkOptions): void {
  checkBackoff(what, options);
  const limit = (['rate', 'globalConcurrency'] as const).find((name) => options[name]);
  for (const name of ['prefetch', 'takeOwnJobs'] as const) {
    if (limit === undefined || !options[name]) continue;
    const said = `${name} has no effect beside ${limit}, which must count each job at its start`;
    throw noEffect(what, said, `remove ${name}`);
  }
}

export function checkChildOptions(what: string, own: ChildOptions): void {
  checkOptions(what, own, CHILD_RULES);
  checkBackoff(what, own);
}

export function checkStepOptions(what: string, own: StepOptions): void {
  checkOptions(what, own, STEP_RULES);
  checkBackoff(what, own);
}

/**
 * A job stores `keepMs` and `keepHistory` when it is added, so those of a worker's queue object do
 * not count. Producer and worker often share their options, so only a job can show a mistake.
 * Returns a function for each job that the worker takes. `replaced` has the options that this clerk
 * has set otherwise on purpose.
 */
export function keptOptionsCheck(
  what: string,
  wanted: Kept,
  replaced: Readonly<Record<keyof Kept, boolean>>,
): (job: StoredJob) => void {
  const defaults = { keepMs: QUEUE_LIMITS.keepMs, keepHistory: false };
  const checks = (['keepMs', 'keepHistory'] as const).flatMap((name) => {
    if (wanted[name] === undefined) return [];
    let [hasMatched, hasWarned, unmatched] = [false, false, 0];
    return (job: StoredJob): void => {
      const stored = job[name] ?? false;
      hasMatched ||= stored === wanted[name];
      if (stored === wanted[name] || hasWarned || replaced[name]) return;
      // One producer of several that forgets `keepMs` is enough to repeat a job.
      const isRisky = name === 'keepMs' && stored === defaults.keepMs && job.parent === undefined;
      if (hasMatched && !isRisky) return;
      if (stored !== defaults[name] && ++unmatched < UNMATCHED_JOBS_MAX) return;
      hasWarned = true;
      warnOfKept(what, name, job);
    };
  });
  return (job) => {
    for (const check of checks) check(job);
  };
}

function warnOfKept(what: string, name: keyof Kept, job: StoredJob): void {
  const found =
    name === 'keepMs'
      ? `a job that frees its id ${grouped(job.keepMs)} ms after it is done`
      : `a job that keeps ${job.keepHistory ? 'its' : 'no'} history`;
  const said = `the ${name} of this queue object has no effect on jobs that others add`;
  const advice =
    job.parent === undefined
      ? `Give ${name} to queue() in the process that adds the jobs, or to add or schedule`
      : `Give ${name} to child or fanOut, or to the add of the parent`;
  warnOnce('QUORATE_QUEUE_MISMATCH', `${what}: ${said}. The worker has taken ${found}. ${advice}`);
}
