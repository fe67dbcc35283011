import { Clerk } from '../../client/index.ts';

/** Without hints, a member sends all changes to all workers, as etcd does. */
export function setHints(clerk: Clerk, hasHints: boolean): void {
  clerk.watch = (span, options = {}) => {
    const sent = hasHints ? options : Object.fromEntries(Object.entries(options));
    return Reflect.apply(Clerk.prototype.watch, clerk, [span, sent]);
  };
}

/** Switches the shortcuts of a clerk's next worker on or off, and returns its option. */
export function drawShortcuts(clerk: Clerk, random: () => number): { prefetch: number } {
  setHints(clerk, random() < 0.5);
  return { prefetch: random() < 0.5 ? 20 : 0 };
}
