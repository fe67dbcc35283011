import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { Clerk } from '../../src/client/index.ts';
import { Relay } from '../../src/io/testing/relay.ts';
import { requireTools } from '../../src/io/testing/tools.ts';
import { seedsOr } from '../../src/io/testing/variables.ts';
import { drawScenario, THEME_NAMES, type ThemeName } from '../recipes/generated-jobs/draw.ts';
import { pairVerdictOn } from '../recipes/generated-jobs/pairs/properties.ts';
import { type Rig, runScenario } from '../recipes/generated-jobs/run.ts';
import { UNTIMED, verdictOn } from '../recipes/generated-jobs/verdict.ts';
import { RealEtcd } from './real-etcd.ts';

requireTools('etcd', 'etcdctl');

const THEMES: readonly ThemeName[] = ['tenants', 'global', 'edits', 'names', 'children'];

let etcd: RealEtcd;

beforeAll(async () => {
  vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
  etcd = await RealEtcd.start(null, { logger: 'zap' });
});

afterAll(async () => {
  vi.restoreAllMocks();
  await etcd.stop();
});

const [first = 0] = seedsOr(1);
const seeds = THEMES.map((theme) => first * THEME_NAMES.length + THEME_NAMES.indexOf(theme));

test.concurrent.each(seeds)(
  'generated jobs keep their rules on etcd, scenario %i',
  async (seed) => {
    const ends: (() => Promise<unknown>)[] = [];
    const rig: Rig = {
      async connect() {
        const relay = await Relay.start(etcd.address);
        const options = { store: 'etcd', requestTimeoutMs: 60_000 } as const;
        const clerk = await Clerk.connect({ ...options, endpoints: relay.address });
        const end = () => relay.close().then(() => clerk.close());
        ends.push(end);
        return { clerk, cut: () => void end() };
      },
      freeze() {
        throw new Error('these themes have no outage');
      },
    };
    const scenario = drawScenario(seed, 0.5);
    const log = await runScenario(scenario, rig).finally(() =>
      Promise.all(ends.map((end) => end())),
    );
    const replay = `SEED=${first} npx vitest run test/etcd/generated-jobs`;
    const { broken, report } = verdictOn({ scenario, log, slackMs: 200 }, replay, UNTIMED);
    expect(broken, report).toEqual([]);
  },
);

test.concurrent.each([0, 1].map((at) => 2 * first + at))(
  'pairs of features work on etcd, pair %i',
  async (seed) => {
    const options = { store: 'etcd', requestTimeoutMs: 60_000 } as const;
    await using clerk = await Clerk.connect({ ...options, endpoints: etcd.address });
    const { broken, report } = await pairVerdictOn(clerk, seed, ['order', 'exclusion', 'repeats']);
    expect(broken, `${report}\non etcd: SEED=${first}`).toEqual([]);
  },
);
