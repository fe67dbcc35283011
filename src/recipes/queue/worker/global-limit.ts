import type { Condition } from '../../../client/index.ts';
import { withoutTimeout } from '../../holding.ts';
import { untilChange } from '../changes.ts';
import type { WorkerContext } from './context.ts';

/** The jobs that `globalConcurrency` allows, for as long as the condition holds. */
export interface GlobalRoom {
  readonly jobs: number;
  readonly condition: Condition;
}

/**
 * Waits until fewer jobs run than the limit allows. The keys below `taken/` are their own counter,
 * so a crash leaves nothing to repair. The condition fails if any job has been taken since.
 */
export async function untilGlobalRoom(
  { clerk, keys }: WorkerContext,
  limit: number,
  signal: AbortSignal,
): Promise<GlobalRoom> {
  const span = { prefix: keys.taken };
  for (;;) {
    const options = { ...withoutTimeout(signal), countOnly: true };
    const { count, revision: after } = await clerk.range(span, options);
    if (count < limit)
      return { jobs: limit - count, condition: { key: span, is: 'less', modRevision: after + 1 } };
    await untilChange(clerk, { span, after, signal }, (events) =>
      events.some(({ type }) => type === 'delete'),
    );
  }
}
