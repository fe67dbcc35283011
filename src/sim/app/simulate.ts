import { withVirtualGlobals } from './globals.ts';
import { APP_LIMITS } from './limits.ts';
import { type Application, applicationOf } from './options.ts';
import { pointsOf } from './points.ts';
import { type AppRun, REHEARSAL_SEED, runApp } from './run.ts';
import { explainDifference, explainFailure, isSame } from './story.ts';
import { Tested } from './tested.ts';
import type { SimulateOptions, SimulateResult } from './types.ts';

/**
 * Runs an application against a virtual cluster. Its processes are killed, paused and cut off: each
 * seed aims at two of their calls, and makes one run with random faults. Then everything heals,
 * `signal` is aborted, and `check` runs. The variable QUORATE_SEED selects a single seed.
 * @throws SimulationError for the first seed that fails, or if the first seed does not repeat
 *   itself; KvError INVALID_ARGUMENT for invalid options, or under fake timers.
 */
export async function simulate<S = undefined>(
  options: SimulateOptions<S>,
): Promise<SimulateResult> {
  const app = applicationOf(options as SimulateOptions<unknown>);
  return await withVirtualGlobals('simulate', async () => {
    const tested = new Tested();
    const expectToPass = async (run: AppRun): Promise<void> => {
      if (run.failure !== null) throw await explainFailure(app, run);
      tested.add(run);
    };
    const rehearsal = await rehearse(app);
    // An application may work only with the seeds that it has listed.
    if (rehearsal !== null && app.seeds.includes(REHEARSAL_SEED)) await expectToPass(rehearsal);
    const points = rehearsal?.failure === null ? pointsOf(rehearsal.aim.calls, app.faults) : [];
    const faultsMs = rehearsal?.plan.safetyMs ?? app.faultsMs;
    const { pointsPerSeed } = APP_LIMITS;
    for (const [at, seed] of app.seeds.entries()) {
      for (const point of points.slice((seed - 1) * pointsPerSeed, seed * pointsPerSeed)) {
        await expectToPass(await runApp(app, seed, { aiming: { point, faultsMs } }));
      }
      const run = await runApp(app, seed);
      await expectToPass(run);
      if (at === 0 && !isSame(run, await runApp(app, seed)))
        throw await explainDifference(app, run);
    }
    return tested.conclude(app, points);
  });
}

/** Runs without faults, to learn the calls. Null if there will be no faults. */
async function rehearse(app: Application): Promise<AppRun | null> {
  if (app.faults.length === 0 || app.faultsMs === 0) return null;
  const runFor = (faultsMs: number): Promise<AppRun> =>
    runApp(app, REHEARSAL_SEED, { aiming: { point: null, faultsMs } });
  const run = await runFor(app.faultsMs);
  const isCutShort = run.failure === null && run.overtimeMs >= APP_LIMITS.overtimeMs;
  return isCutShort && app.mayLastLonger ? await runFor(APP_LIMITS.longFaultsMs) : run;
}
