import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, inject, onTestFinished, test } from 'vitest';
import { ProcessCluster } from '../../src/cli/cluster/index.ts';
import { Clerk } from '../../src/client/index.ts';
import { requireTools } from '../../src/io/testing/tools.ts';
import { type BuildName, MixedBuild } from './mixed-build.ts';
import { buildReleased, copyPresent } from './released-build.ts';
import { StateComparison } from './state-comparison.ts';

requireTools('git', 'tar');

/** Release 0.3.0 founds a cluster at level 4, and 0.9.0 is the last one that can hold that level. */
const [FOUNDER, HOLDER] = ['dc74b17', '4ce1d6c'];
const MEMBERS = ['m1', 'm2', 'm3'];
const PATIENCE = { timeout: 60_000 };

test('a cluster that holds level 4 rolls to this build, stops at 7, and rolls back', async () => {
  const root = mkdtempSync(join(tmpdir(), 'quorate-held-'));
  onTestFinished(() => rmSync(root, { recursive: true, force: true }));
  const build = (commit: string): Promise<string> => {
    mkdirSync(join(root, commit));
    return buildReleased(commit, join(root, commit));
  };
  const [founder, released] = await Promise.all([build(FOUNDER), build(HOLDER)]);
  const present = copyPresent(inject('quorateMain'), root);
  const directory = join(root, 'cluster');
  const mixed = new MixedBuild<BuildName | 'founder'>(directory, { founder, released, present });
  for (const member of MEMBERS) mixed.use(member, 'founder');
  const command = [process.execPath, mixed.main, 'serve'];
  // The founder would refuse the flag, but it ignores the variable.
  const environment = { ...process.env, QUORATE_HOLD_FEATURE_LEVEL: 'true' };
  await using cluster = await ProcessCluster.start({ command, directory, environment });
  const states = async () => [...(await cluster.statuses()).values()];
  const expectLevel = (level: number) =>
    expect.poll(states, PATIENCE).toMatchObject(MEMBERS.map(() => ({ level })));
  await expectLevel(4);

  const options = { endpoints: cluster.endpoints, requestTimeoutMs: PATIENCE.timeout };
  await using clerk = await Clerk.connect(options);
  const load = new Increments(clerk);
  const comparison = new StateComparison(cluster);
  const rollTo = async (name: BuildName): Promise<void> => {
    for (const member of MEMBERS) {
      await cluster.kill(member);
      mixed.use(member, name);
      await cluster.restart(member);
      await load.progress();
    }
  };
  try {
    await rollTo('released');
    await expectLevel(4);
    await rollTo('present');
    await expectLevel(7);
    await rollTo('released');
    await expectLevel(7);
  } finally {
    const [differences] = await Promise.all([comparison.stop(), load.stop()]);
    expect(differences).toEqual([]);
  }
  expect(await clerk.get('count')).toBe(String(load.count));
  const hashes = async () => (await states()).map(({ stateHash }) => stateHash);
  await expect.poll(hashes, PATIENCE).toSatisfy(([a, b, c]: string[]) => !!c && a === c && b === c);
});

/** Writes without a pause. Each write must succeed, and count once. */
class Increments {
  count = 0;
  #isOver = false;
  readonly #running: Promise<void>;

  constructor(clerk: Clerk) {
    this.#running = this.#run(clerk);
    this.#running.catch(() => {}); // `progress` and `stop` throw it
  }

  async progress(): Promise<void> {
    const wanted = this.count + 50;
    const reached = expect.poll(() => this.count, PATIENCE).toBeGreaterThan(wanted);
    await Promise.race([this.#running, reached]);
  }

  stop(): Promise<void> {
    this.#isOver = true;
    return this.#running;
  }

  async #run(clerk: Clerk): Promise<void> {
    while (!this.#isOver) expect((await clerk.increment('count')).value).toBe(++this.count);
  }
}
