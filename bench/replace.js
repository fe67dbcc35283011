/*
 * Replaces a dead member with an empty one. Measures the time until it has the state and a vote,
 * and the effect on concurrent puts.
 *
 *   npm run bench -- replace                 1 GiB of data
 *   npm run bench -- replace --mib 100       less data
 *
 * QUORATE_BENCH_DIR: where the data goes (default: the directory for temporary files).
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { findFreePorts, MemberProcess, ProcessCluster } from '../dist/cli/cluster/index.js';
import { Clerk, fetchMembers } from '../dist/client/index.js';

const GOAL_MS = 30_000;
const VALUE = new Uint8Array(16 * 1024).fill(118);
const OUTSTANDING = 64;

/** Resolves with an exit code: 0 if the goal was met. */
export async function benchReplace(argv) {
  const { values } = parseArgs({
    args: argv,
    options: { mib: { type: 'string', default: '1024' } },
  });
  const mib = Number(values.mib);
  const directory = mkdtempSync(
    join(process.env.QUORATE_BENCH_DIR ?? tmpdir(), 'quorate-replace-'),
  );
  const main = fileURLToPath(new URL('../dist/cli/main.js', import.meta.url));
  const command = [process.execPath, main, 'serve'];
  const cluster = await ProcessCluster.start({ command, directory });
  let fresh = null;
  try {
    const clerk = await Clerk.connect({ endpoints: cluster.endpoints, requestTimeoutMs: 60_000 });
    await fill(clerk, (mib * 1024 * 1024) / VALUE.length);
    const dead = (await cluster.leader()) === 'm3' ? 'm2' : 'm3';
    await cluster.kill(dead);
    const endpoints = cluster.endpoints.filter(
      (url) => !url.endsWith(`:${cluster.ports.get(dead).client}`),
    );
    const pauses = watchPuts(clerk);
    const startMs = performance.now();
    fresh = await replace(dead, { command, directory, endpoints });
    await fresh.start();
    await untilVoter('fresh', endpoints);
    const tookMs = performance.now() - startMs;
    const pauseMs = await pauses.end();
    await clerk.close();
    const seconds = (tookMs / 1000).toFixed(1);
    console.log(`replace: ${mib} MiB in ${seconds} s to the vote (goal: ≤ ${GOAL_MS / 1000} s)`);
    console.log(`replace: the slowest put meanwhile took ${pauseMs.toFixed(0)} ms`);
    return tookMs <= GOAL_MS ? 0 : 1;
  } finally {
    await fresh?.close();
    await cluster.close();
    rmSync(directory, { recursive: true, force: true });
  }
}

async function fill(clerk, keys) {
  let next = 0;
  const write = async () => {
    while (next < keys) await clerk.put(`key ${next++}`, VALUE);
  };
  await Promise.all(Array.from({ length: OUTSTANDING }, write));
}

async function replace(name, { command, directory, endpoints }) {
  const [client, peer] = await findFreePorts(2);
  const flags = [
    ...['--name', 'fresh', '--data-dir', join(directory, 'fresh')],
    ...['--listen-client-urls', `http://127.0.0.1:${client}`],
    ...['--listen-peer-urls', `http://127.0.0.1:${peer}`],
    ...['--join', endpoints.join(','), '--replace', name],
  ];
  const logPath = join(directory, 'fresh.log');
  const spec = { name: 'fresh', command, flags, environment: process.env, logPath };
  return new MemberProcess(spec, () => {});
}

async function untilVoter(name, endpoints) {
  for (;;) {
    const { members } = await fetchMembers({ endpoints });
    if (members.some((member) => member.name === name && member.role === 'voter')) return;
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
}

/** Puts small values, one after the other. `end` gives the longest time that one took. */
function watchPuts(clerk) {
  let isOver = false;
  const running = (async () => {
    let slowestMs = 0;
    while (!isOver) {
      const startMs = performance.now();
      await clerk.put('watched', 'x');
      slowestMs = Math.max(slowestMs, performance.now() - startMs);
    }
    return slowestMs;
  })();
  return {
    end: () => {
      isOver = true;
      return running;
    },
  };
}
