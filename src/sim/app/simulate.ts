import { crc32 } from 'node:zlib';
import { withVirtualGlobals } from './globals.ts';
import { applicationOf } from './options.ts';
import { runApp } from './run.ts';
import { explainDifference, explainFailure, isSame } from './story.ts';
import type { SimulateOptions, SimulateResult } from './types.ts';

/**
 * Runs an application against a virtual cluster, once for each seed. Its processes are killed,
 * paused and cut off while the cluster suffers its own faults. Then everything heals, `signal` is
 * aborted, and `check` runs. The variable QUORATE_SEED selects a single seed.
 * @throws SimulationError for the first seed that fails, or if the first seed does not repeat
 *   itself; KvError INVALID_ARGUMENT for invalid options, or under fake timers.
 */
export async function simulate<S = undefined>(
  options: SimulateOptions<S>,
): Promise<SimulateResult> {
  const app = applicationOf(options as SimulateOptions<unknown>);
  return await withVirtualGlobals('simulate', async () => {
    const totals = { seeds: 0, faults: 0, calls: 0, virtualMs: 0 };
    let hash = 0;
    for (const seed of app.seeds) {
      const run = await runApp(app, seed);
      if (run.failure !== null) throw await explainFailure(app, run);
      if (totals.seeds === 0 && !isSame(run, await runApp(app, seed))) {
        throw await explainDifference(app, run);
      }
      totals.seeds++;
      totals.faults += run.journal.faults.length;
      totals.calls += run.calls;
      totals.virtualMs += Math.round(run.virtualMs);
      hash = crc32(run.traceHash, hash);
    }
    return { ...totals, traceHash: hash.toString(16).padStart(8, '0') };
  });
}
