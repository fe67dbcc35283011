import { AsyncLocalStorage } from 'node:async_hooks';
import type { Operation } from '../api/index.ts';
import type { Namespace } from './origin.ts';

/* Tells the writes of a migration's function from those that the application makes meanwhile. */

/**
 * Sees a write before it is sent, with whole keys, and may refuse it by throwing. The returned
 * function is called if the write has run, and its conditions have held.
 */
type WriteWatcher = (writer: Namespace, operation: Operation) => (() => void) | null;

const storage = new AsyncLocalStorage<WriteWatcher>();
/** A callback can keep the context of work that has ended. */
const active = new Set<WriteWatcher>();

/** Shows `watcher` each write that `work` makes with any clerk, until `work` has ended. */
export async function watchWrites(watcher: WriteWatcher, work: () => unknown): Promise<unknown> {
  active.add(watcher);
  try {
    return await storage.run(watcher, work);
  } finally {
    active.delete(watcher);
  }
}

/** The watcher of the running code. Null for none. */
export function writeWatcher(): WriteWatcher | null {
  const watcher = storage.getStore();
  return watcher !== undefined && active.has(watcher) ? watcher : null;
}
