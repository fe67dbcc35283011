interface Shared {
  readonly runs: Set<() => void>;
  readonly listener: () => void;
}

const bySignal = new WeakMap<AbortSignal, Shared>();

function nothing(): void {}

/**
 * Calls `run` if the signal aborts from now on. Returns a function that unsubscribes. All callers
 * share one listener, because Node warns of more than ten, and searches them one by one.
 */
export function onAbort(signal: AbortSignal | null | undefined, run: () => void): () => void {
  if (signal == null) return nothing;
  const { runs, listener } = bySignal.get(signal) ?? listenTo(signal);
  const own = (): void => run();
  runs.add(own);
  return () => {
    if (!runs.delete(own) || runs.size > 0) return;
    signal.removeEventListener('abort', listener);
    bySignal.delete(signal);
  };
}

function listenTo(signal: AbortSignal): Shared {
  const runs = new Set<() => void>();
  const listener = (): void => {
    for (const run of [...runs]) if (runs.has(run)) run();
  };
  signal.addEventListener('abort', listener);
  bySignal.set(signal, { runs, listener });
  return { runs, listener };
}
