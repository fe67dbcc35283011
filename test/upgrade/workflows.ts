import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createRequire } from 'node:module';
import { expect, onTestFinished } from 'vitest';
import { Clerk } from '../../src/client/index.ts';
import { type Queue, queue } from '../../src/recipes/index.ts';
import { startServer } from '../../src/server/index.ts';
import type { Builds } from './mixed-build.ts';

const IDS = Array.from({ length: 12 }, (_, at) => `order-${at}`);
const LARGE = 'x'.repeat(5_000);

/** The deployments: for each worker its build, and whether it wraps the handler in `workflow`. */
const FLEETS = [
  ['released'],
  ['released', 'workflow'],
  ['workflow'],
  ['workflow', 'present', 'released'],
  ['released'],
] as const;

/** An order has a race in each deployment. Its ledger names the winner on which each step acted. */
const WORKER = `
const [main, endpoint, kind, rounds] = process.argv.slice(1);
const load = require('node:module').createRequire(main);
const { queue, race, workflow } = load('../recipes/index.js');
const stopping = new AbortController();
process.stdin.on('end', () => stopping.abort()).resume();
process.on('warning', (warning) => warning.name === 'QuorateWarning' && console.log(warning.message));

async function fulfil({ id, data }, run) {
  const deadline = run.sleep('deadline', 3_600_000);
  for (let round = 0; round < Number(rounds); round++) {
    const branches = { yes: run.waitFor('yes-' + round), no: run.waitFor('no-' + round), deadline };
    const { winner } = await race(run, 'round-' + round, branches);
    await run.step(winner + '-' + round, ({ tx, attempt }) => {
      if (attempt === 1) throw new Error('503');
      tx.append('ledger/' + id, winner + ' ');
      tx.increment('steps/' + kind);
    });
    await run.progress(round);
  }
  return data.length;
}

load('../client/index.js').Clerk.connect({ endpoints: endpoint, requestTimeoutMs: 60_000 }).then(async (clerk) => {
  const options = { backoffMs: 100, leaseTtlMs: 60_000, signal: stopping.signal, onError() {} };
  const orders = queue(clerk, 'orders');
  if (kind === 'workflow') await orders.work(workflow(fulfil), options);
  else await orders.work(fulfil, { ...options, removedSteps: 'any', freeSlotInBackoff: true });
  await clerk.close();
});`;

/** Starts a worker's process. Returns the function that stops it, and checks that it was silent. */
function startWorker(builds: Builds, endpoint: string, kind: string): () => Promise<void> {
  const main = kind === 'released' ? builds.released : builds.present;
  const words = ['-e', WORKER, main, endpoint, kind, String(FLEETS.length)];
  const child = spawn(process.execPath, words, { stdio: ['pipe', 'pipe', 'inherit'] });
  const closed = once(child, 'close');
  let printed = '';
  child.stdout.on('data', (text) => {
    printed += text;
  });
  onTestFinished(() => void child.kill('SIGKILL'));
  return async () => {
    child.stdin.end();
    expect([(await closed)[0], printed]).toEqual([0, '']);
  };
}

/** Orders in flight pass through workers of 0.8.0 and of this build, with and without `workflow`. */
export async function moveToWorkflowAndBack(builds: Builds): Promise<void> {
  const urls = ['http://127.0.0.1:0'];
  const listen = { listenClientUrls: urls, listenPeerUrls: urls };
  const server = await startServer({ dataDir: { memory: true }, ...listen });
  onTestFinished(() => server.close());
  const released = createRequire(builds.released);
  const options = { endpoints: server.clientUrls, requestTimeoutMs: 60_000 };
  const clerk = await Clerk.connect(options);
  const oldClerk: Clerk = await released('../client/index.js').Clerk.connect(options);
  for (const each of [clerk, oldClerk]) onTestFinished(() => each.close());
  const orders = queue(clerk, 'orders');
  const old: Queue = released('../recipes/index.js').queue(oldClerk, 'orders');
  for (const id of IDS) await orders.add(LARGE, { id });

  const expected = IDS.map(() => '');
  const ledgers = () => Promise.all(IDS.map((id) => clerk.get(`ledger/${id}`)));
  const patient = { timeout: 60_000 };
  for (const [round, fleet] of FLEETS.entries()) {
    const stops = fleet.map((kind) => startWorker(builds, String(server.clientUrls[0]), kind));
    const idle = { workers: fleet.length, delayed: IDS.length };
    await expect.poll(() => orders.counts(), patient).toMatchObject(idle);
    for (const [at, id] of IDS.entries()) {
      const names = (at + round) % 3 === 0 ? ['no', 'yes'] : ['yes', 'no'];
      expected[at] += `${names[0]} `;
      for (const name of names) await (at % 2 === 0 ? old : orders).send(id, `${name}-${round}`);
    }
    await expect.poll(ledgers, patient).toEqual(expected);
    if (round === FLEETS.length - 1)
      for (const id of IDS) expect(await old.result(id)).toBe(LARGE.length);
    for (const stop of stops) await stop();
  }
  expect(await ledgers()).toEqual(expected);
  for (const kind of ['released', 'workflow'])
    expect(Number(await clerk.get(`steps/${kind}`))).toBeGreaterThanOrEqual(IDS.length);
}
