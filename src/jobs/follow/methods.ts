import { KvError } from '../../api/index.ts';
import type { Clerk } from '../../client/index.ts';
import type { Keys } from '../format/index.ts';
import { type FollowJobOptions, followStatus } from './follow-job.ts';
import { type WatchJobsOptions, watchStatuses } from './watch-jobs.ts';

/** The key of a queue object's hidden methods. A new member of `Queue` would break fakes. */
const FOLLOW = Symbol.for('quorate.follow');

interface Methods {
  followJob(id: string, options: FollowJobOptions): ReturnType<typeof followStatus>;
  watchJobs(options: WatchJobsOptions): ReturnType<typeof watchStatuses>;
}

/** The part of a queue object that `methodsOf` finds. */
export function followMethods(clerk: Clerk, keys: Keys): object {
  const methods: Methods = {
    followJob: (id, options) => followStatus(clerk, keys, id, options),
    watchJobs: (options) => watchStatuses(clerk, keys, options),
  };
  return { [FOLLOW]: methods };
}

/** @throws KvError INVALID_ARGUMENT unless `jobs` is a queue object. */
export function methodsOf(what: string, jobs: unknown): Methods {
  const methods: Methods | undefined = Object(jobs)[FOLLOW];
  if (methods !== undefined) return methods;
  const said = 'the first argument must be the result of queue(clerk, name), or of namedQueue';
  throw new KvError('INVALID_ARGUMENT', `${what}: ${said}`);
}
