import { type LookupAddress, type LookupOptions, lookup } from 'node:dns';

/** The lookup callback of `net.connect`. */
export type LookupDone = (
  error: NodeJS.ErrnoException | null,
  address: string | LookupAddress[],
  family?: number,
) => void;

export type Lookup = (hostname: string, options: LookupOptions, done: LookupDone) => void;

/**
 * Resolves at most `inFlightMax` names at once, and queues the rest. Node resolves names on the
 * four threads that also write to the disk. If the name server is down, each lookup blocks a thread
 * for seconds. A leader that cannot write its log steps down.
 */
export function boundedLookup(inFlightMax: number, resolve: Lookup = lookup): Lookup {
  const waiting: (() => void)[] = [];
  let inFlight = 0;
  return (hostname, options, done) => {
    const run = (): void => {
      inFlight++;
      resolve(hostname, options, (...answer) => {
        inFlight--;
        waiting.shift()?.();
        done(...answer);
      });
    };
    if (inFlight < inFlightMax) run();
    else waiting.push(run);
  };
}
