import type { Clerk, Span, WatchEvent } from '../../client/index.ts';
import { hasCode } from '../failures.ts';
import { patiently } from '../holding.ts';

/**
 * Waits for wanted changes of a span after a revision. It also returns after a compaction, because
 * such a change may be in the compacted history.
 * @throws KvError if the signal aborts or the clerk is closed.
 */
export async function untilChange(
  clerk: Clerk,
  { span, after, signal }: { span: Span; after: number; signal: AbortSignal | undefined },
  isWanted: (events: readonly WatchEvent[]) => boolean,
): Promise<void> {
  try {
    const watch = await clerk.watch(span, { fromRevision: after + 1, ...patiently(signal) });
    for await (const { events } of watch) if (isWanted(events)) return;
  } catch (error) {
    if (!hasCode(error, 'COMPACTED')) throw error;
  }
}

/** True if a key was put, and not deleted again. */
export function leavesKey(events: readonly WatchEvent[]): boolean {
  const left = new Set<string>();
  for (const event of events) {
    if (event.type === 'put') left.add(event.entry.key);
    else left.delete(event.key);
  }
  return left.size > 0;
}
