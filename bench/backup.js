import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { generateIdentity, identityToRecipient } from 'age-encryption';
import { newDirectory } from './harness/clean-up.js';
import { closeCluster, connect, memberOf, NO_QUOTA, startCluster } from './harness/clusters.js';
import { leaderOf } from './harness/etcd-api.js';
import { alternate, print, printColumns } from './harness/figures.js';
import { leaderLoad, MANY_KEYS, PUT } from './harness/load.js';
import { repeat, until } from './harness/loops.js';
import { countCpu, memoryMib } from './harness/machine.js';
import { count, define, flag, settings } from './harness/options.js';

const VALUE_BYTES = 16_000;

export const benchmark = define({
  title: 'A continuous backup: its cost for a member, and its memory',
  method: `
Three members take puts, with and without a backup. It reads from a follower, whose CPU time counts.
Then one member holds values of 16 kB, a quarter of each random. The commands back them up to a
directory and restore them. Their memory is read every 20 ms.`,
  options: {
    rounds: count('rounds of puts', { full: 5, short: 1 }),
    puts: count('puts in a round', { full: 150_000, short: 2_000 }),
    mib: count('size of the values, MiB', { full: 2_048, short: 8 }),
    encrypt: flag('encrypt the large backup, which takes longer'),
  },
  async run({ rounds, puts, mib, encrypt }) {
    await measureCost(rounds, puts);
    await measureMemory(mib, encrypt);
  },
});

/** @param {number} rounds @param {number} callsMin */
async function measureCost(rounds, callsMin) {
  const cluster = await startCluster({ flags: NO_QUOTA });
  const { url: leader } = await leaderOf(cluster);
  const { member, url } = memberOf(
    cluster,
    cluster.urls.findIndex((each) => each !== leader),
  );
  const plan = { rounds, sides: ['backup', 'none'], warmsUp: true };
  const figures = await alternate(plan, async (side) => {
    const backup = side === 'backup' ? await startBackup(newDirectory(), url, []) : null;
    const [one, all] = [countCpu([member]), countCpu(cluster.members)];
    const { done } = await leaderLoad(cluster, { ...PUT, keys: MANY_KEYS, callsMin });
    await backup?.stop();
    return { one: (1_000 * one().cpuMs) / done, all: (1_000 * all().cpuMs) / done };
  });
  printColumns('with a backup', 'without');
  print("its member's CPU per put, µs", figures('backup', 'one'), {
    baseline: figures('none', 'one'),
    goal: '≤ 1.15 ×',
  });
  print("all members' CPU per put, µs", figures('backup', 'all'), {
    baseline: figures('none', 'all'),
  });
  await closeCluster(cluster);
}

/** @param {number} mib @param {boolean} encrypt */
async function measureMemory(mib, encrypt) {
  const cluster = await startCluster({ size: 1, flags: NO_QUOTA });
  const clerk = await connect(cluster);
  const calls = Math.ceil((mib * 2 ** 20) / VALUE_BYTES);
  await repeat({ outstanding: 128, calls }, (n) => {
    const value = Buffer.concat([randomBytes(VALUE_BYTES / 4)], VALUE_BYTES);
    return clerk.put(`key/${String(n).padStart(9, '0')}`, value);
  });
  const [archive, work] = [newDirectory(), newDirectory()];
  const [identity, file] = [await generateIdentity(), join(work, 'snap')];
  writeFileSync(join(work, 'key'), identity);
  const flags = encrypt ? ['--recipient', await identityToRecipient(identity)] : [];
  const backup = await startBackup(archive, memberOf(cluster, 0).url, flags);
  report('backup run', await backup.stop());
  await closeCluster(cluster);
  const replay = ['--work-dir', work, '--identity', join(work, 'key')];
  report('backup snapshot', await command(['backup', 'snapshot', archive, file, ...replay]).ended);
  rmSync(archive, { recursive: true });
  const restore = command(['snapshot', 'restore', file, '--data-dir', join(work, 'data')]);
  report('snapshot restore', await restore.ended);
}

/** @param {string} name @param {{ seconds: number, peakMib: number }} figures */
function report(name, { seconds, peakMib }) {
  print(`${name}, s`, seconds);
  print(`${name}, anonymous MiB`, peakMib, { goal: '≤ 300' });
}

/** Resolves after the base. @param {string} archive @param {string} url @param {string[]} flags */
async function startBackup(archive, url, flags) {
  const { child, ended, log } = command(['backup', 'run', archive, '--endpoints', url, ...flags]);
  await until('a base', async () => log().includes('stored a base'), 600);
  // A backup that stops between a long first base and its receipt reports a failure.
  await until('a receipt', async () => {
    const metrics = await (await fetch(`${url}/metrics`)).text();
    return Number(/^quorate_backup_age_seconds\S* (.*)$/m.exec(metrics)?.[1]) > 0;
  });
  return {
    async stop() {
      child.kill('SIGTERM');
      const figures = await ended;
      if (log().includes('WARN')) throw new Error(`the backup did not keep up:\n${log()}`);
      return figures;
    },
  };
}

/** Runs the command as a person does, without settings for memory. @param {string[]} args */
function command(args) {
  const startMs = performance.now();
  const main = join(settings.dist, 'cli/main.js');
  const child = spawn(process.execPath, [main, ...args], {
    env: {},
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  let [log, peakMib] = ['', 0];
  child.stderr.on('data', (part) => {
    log += part;
  });
  const timer = setInterval(() => {
    // A process that has just ended has no memory to read.
    peakMib = Math.max(peakMib, memoryMib({ pid: child.pid ?? null }).anonymous || 0);
  }, 20);
  child.on('exit', () => clearInterval(timer));
  const ended = once(child, 'close').then(([code]) => {
    if (code !== 0) throw new Error(`quorate ${args.join(' ')} has failed:\n${log}`);
    return { seconds: (performance.now() - startMs) / 1_000, peakMib };
  });
  return { child, ended, log: () => log };
}
