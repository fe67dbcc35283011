import { createRequire } from 'node:module';
import { expect, onTestFinished, vi } from 'vitest';
import { seedsOr, sized } from '../../src/io/testing/variables.ts';
import { drawScenario, THEME_NAMES } from '../recipes/generated-jobs/draw.ts';
import { runScenario } from '../recipes/generated-jobs/run.ts';
import { UNTIMED, verdictOn } from '../recipes/generated-jobs/verdict.ts';
import { withVirtualRig } from '../recipes/generated-jobs/virtual-rig.ts';

/** Every second worker is a released one. `main` is its `quorate` command. */
export async function shareGeneratedJobs(main: string): Promise<void> {
  const released = createRequire(main);
  const release = {
    createClerk: released('../client/index.js').createClerk,
    recipes: released('../recipes/index.js'),
  };
  const warned = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
  onTestFinished(() => warned.mockRestore());
  for (const seed of seedsOr(sized({ quick: 6, full: 60 }), THEME_NAMES.indexOf('tenants'))) {
    const drawn = drawScenario(seed);
    // A plain handler of 0.9.0 cannot tell an event with the data null from a timeout.
    const jobs = drawn.jobs.map((job) => ({ ...job, approval: true as const }));
    const scenario = { ...drawn, jobs, workers: Math.max(2, drawn.workers) };
    const log = await withVirtualRig((rig) => runScenario(scenario, rig), release);
    const replay = `SEED=${seed} npx vitest run test/upgrade -t "generated jobs"`;
    const { broken, report } = verdictOn({ scenario, log, slackMs: 50 }, replay, UNTIMED);
    expect.soft(broken, report).toEqual([]);
  }
}
