import { setTimeout as wait } from 'node:timers/promises';
import { expect, test } from 'vitest';
import type { Clerk } from '../../client/index.ts';
import { queue, type WorkOptions } from '../../recipes/index.ts';
import { Keys, workerNameOf } from '../format/index.ts';
import { Access } from '../records/access.ts';
import { changeSettings, readSettings } from '../records/settings.ts';
import { type Scene, withQueue } from '../testing/job-scene.ts';

const KEYS = new Keys('q');

async function start({ work }: Scene, options: WorkOptions): Promise<() => Promise<void>> {
  return await wait(
    200,
    work(() => {}, options),
  );
}

async function limit({ clerk }: Scene, afterMs = 200): Promise<number | undefined> {
  await wait(afterMs);
  return (await readSettings(new Access(clerk, KEYS))).globalConcurrency;
}

/** Writes the key as the previous release does. */
function storeAsOld(clerk: Clerk, settings: object): Promise<unknown> {
  return clerk.put(KEYS.settings, JSON.stringify({ v: 1, settings }));
}

/** The key of a worker of the previous release. Nobody renews its lease. */
async function addOldWorker(clerk: Clerk): Promise<void> {
  const { id: lease } = await clerk.leases.grant({ ttlMs: 3_000 });
  await clerk.put(KEYS.workers + workerNameOf(lease), '{"v":1,"holder":"h:1"}', { lease });
}

test.each<[WorkOptions, WorkOptions]>([
  [{ globalConcurrency: 1 }, { globalConcurrency: 10 }],
  [{ globalConcurrency: 10 }, { globalConcurrency: 1 }],
  [{ globalConcurrency: 1 }, { globalConcurrency: null }],
  [{ rate: { jobs: 1, perMs: 1_000 } }, { rate: { jobs: 9, perMs: 1_000 } }],
  [{ failureQueue: 'alerts' }, { failureQueue: 'trial' }],
])('a worker stores %j again when a canary with %j is withdrawn', (own, canary) =>
  withQueue(async (scene) => {
    const stored = () => readSettings(new Access(scene.clerk, KEYS));
    await start(scene, own);
    const withdraw = await start(scene, canary);
    expect(await stored()).not.toEqual(own);
    await withdraw().then(() => wait(200));
    expect(await stored()).toEqual(own);
  }),
);

test('a withdrawn canary leaves only the settings that no other worker gives', () =>
  withQueue(async (scene) => {
    const { clerk, work } = scene;
    work(() => {}, {}, queue(clerk, 'q', { keepMs: 9_000 }));
    await wait(200);
    const canary = work(() => {}, { globalConcurrency: 3 }, queue(clerk, 'q', { keepMs: 2_000 }));
    await wait(200).then(canary);
    await wait(200);
    const stored = await readSettings(new Access(clerk, KEYS));
    expect(stored).toEqual({ keepMs: 9_000, globalConcurrency: 3 });
  }));

test('a rolling deployment raises a limit, also if its first worker ends', () =>
  withQueue(async (scene) => {
    const stopOld = await start(scene, { globalConcurrency: 1 });
    await start(scene, { globalConcurrency: 1 });
    const stopFirst = await start(scene, { globalConcurrency: 10 });
    const seen = [await limit(scene)];
    await start(scene, { globalConcurrency: 10 });
    for (const stop of [stopOld, stopFirst]) seen.push(await stop().then(() => limit(scene)));
    expect(seen).toEqual([10, 10, 10]);
  }));

test('the newest of the remaining workers wins, also after the loss of its lease', () =>
  withQueue(async (scene) => {
    const { clerk } = scene;
    for (const globalConcurrency of [5, 2]) await start(scene, { globalConcurrency });
    await (await start(scene, { globalConcurrency: 10 }))();
    expect(await limit(scene)).toBe(2);
    const { entries } = await clerk.range({ prefix: KEYS.workers });
    const newest = entries.find(({ value }) => value.includes('"globalConcurrency":2'));
    await clerk.leases.revoke(newest?.lease ?? 0n);
    expect(await limit(scene, 5_000)).toBe(2);
  }));

test('a killed canary of the previous release keeps its limit until its lease ends', () =>
  withQueue(async (scene) => {
    await start(scene, { globalConcurrency: 1 });
    await storeAsOld(scene.clerk, { globalConcurrency: 10 }).then(() => wait(500));
    await addOldWorker(scene.clerk);
    expect([await limit(scene), await limit(scene, 5_000)]).toEqual([10, 1]);
  }));

test.each(['this', 'the previous'])("an operator's removal with %s release stays", (release) =>
  withQueue(async (scene) => {
    const { clerk } = scene;
    await start(scene, { globalConcurrency: 1 });
    const withdraw = await start(scene, { globalConcurrency: 10 });
    if (release === 'this') {
      await changeSettings(new Access(clerk, KEYS), { globalConcurrency: null });
      await addOldWorker(clerk);
    } else await addOldWorker(clerk).then(() => storeAsOld(clerk, {}));
    await withdraw();
    expect(await limit(scene, 5_000)).toBeUndefined();
  }),
);

test("an operator's limit returns after a canary, and not the option that it had replaced", () =>
  withQueue(async (scene) => {
    await start(scene, { globalConcurrency: 50 });
    await changeSettings(new Access(scene.clerk, KEYS), { globalConcurrency: 2 });
    expect(await limit(scene)).toBe(2);
    const withdraw = await start(scene, { globalConcurrency: 10 });
    expect(await limit(scene)).toBe(10);
    await withdraw();
    expect(await limit(scene, 5_000)).toBe(2);
  }));
