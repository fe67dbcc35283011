import { KvError } from '../../../api/index.ts';
import { hasCode } from '../../failures.ts';
import { ifReadable, jobOf } from '../../format/index.ts';
import { withoutTimeout } from '../../holding.ts';
import { QUEUE_LIMITS } from '../limits.ts';
import type { ChildOptions } from '../worker/context.ts';
import type { Call } from './checkpoint-store.ts';

/* A parent keeps its group busy while it waits, so a child with a group can cause a deadlock. */

type Group = readonly [queue: string, group: string];

/** A lane is free while its job waits, but a plain group is not. */
export function busyGroupsOf({ context, taken: { job } }: Call): Group[] {
  const above = job.parent?.groups ?? [];
  const isPlain = job.group !== null && job.limit === undefined;
  return isPlain ? [...above, [context.keys.name, job.group]] : [...above];
}

/** @throws KvError INVALID_ARGUMENT for a child in the group of one of its ancestors. */
export function checkGroup(call: Call, what: string, options: ChildOptions): void {
  const { keys } = call.context;
  const { queue = keys.name, group, groupConcurrency } = options;
  const isBusy = busyGroupsOf(call).some((held) => held[0] === queue && held[1] === group);
  if (isBusy && groupConcurrency === undefined) {
    const said = `${what} would wait for ever for a parent's group`;
    throw new KvError('INVALID_ARGUMENT', `${keys.what}: ${said}: give it another group`);
  }
}

/**
 * Warns if the group of a new child waits for this job, through the children of other parents.
 * It only warns, because one of those parents may have a deadline, or may have gone on.
 */
export async function warnOfCrossedGroups(call: Call, wanted: Group): Promise<void> {
  const { context, taken, stop } = call;
  const { clerk, keys } = context;
  const blocked = new Map(busyGroupsOf(call).map((group) => [JSON.stringify(group), group]));
  let limit: number = QUEUE_LIMITS.crossedJobsMax;
  try {
    for (const [queue, group] of blocked.values()) {
      const own = keys.sibling(queue);
      // The youngest jobs are read, because the other parent has probably added its child lately.
      const options = { ...withoutTimeout(stop.signal), limit, descending: true };
      for await (const entry of clerk.scan({ prefix: own.line(group) }, options)) {
        const parent = ifReadable(() => jobOf(own, entry))?.parent;
        for (const held of parent?.groups ?? []) blocked.set(JSON.stringify(held), held);
        if (blocked.has(JSON.stringify(wanted))) {
          const jobs = `jobs ${JSON.stringify(taken.job.id)} and ${JSON.stringify(parent?.id)}`;
          const said = `${jobs} may wait for ever, because each blocks the group of a child`;
          const advice = 'cancel one, and give children other groups than parents have';
          const kind = { type: 'QuorateWarning', code: 'QUORATE_STALL' };
          return process.emitWarning(`${keys.what}: ${said}: ${advice}`, kind);
        }
        if (--limit === 0) return;
      }
    }
  } catch (error) {
    // A worker needs no rights to the queues of its job's remote ancestors.
    if (!hasCode(error, 'PERMISSION_DENIED')) throw error;
  }
}
