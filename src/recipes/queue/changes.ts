import type { WatchEvent } from '../../client/index.ts';

export { untilChange } from '../../client/internal.ts';

/** True if a key was put, and not deleted again. */
export function leavesKey(events: readonly WatchEvent[]): boolean {
  const left = new Set<string>();
  for (const event of events) {
    if (event.type === 'put') left.add(event.entry.key);
    else left.delete(event.key);
  }
  return left.size > 0;
}
