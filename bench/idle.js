/*
 * Measures the cost of idle sessions and leases.
 *
 *   npm run build && node bench/idle.js [COUNT…]
 *
 * It creates COUNT sessions and COUNT leases on disk, uses them all, and leaves them idle. It
 * prints how long the next batch and a start block the member. It uses CPU time, which other
 * programs disturb less.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { encodeCommand } from '../dist/api/index.js';
import { silentLog, systemDisk } from '../dist/io/index.js';
import { encodeClusterCommand, KvStateMachine, PACKED_TABLES } from '../dist/kv/index.js';
import { lmdbEngines, openStateHome } from '../dist/store/index.js';

const BATCH = 500;
const TTL_MS = 300_000;

const counts = process.argv.slice(2).map(Number);
for (const count of counts.length > 0 ? counts : [10_000, 100_000, 250_000]) await measure(count);

async function measure(count) {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-idle-'));
  const home = await openStateHome({
    ...{ disk: systemDisk, engines: lmdbEngines(), log: silentLog },
    ...{ directory: join(directory, 'state'), packed: PACKED_TABLES },
  });
  const store = home.current;
  const machine = new KvStateMachine({ store });
  let index = 0;
  const apply = (timeMs, commands) =>
    machine.apply({ index: ++index, term: 1, timeMs, commands, conf: null });
  const each = async (timeMs, make) => {
    for (let i = 0; i < count; i += BATCH) {
      const commands = Array.from({ length: BATCH }, (_, k) => encodeCommand(make(i + k)));
      apply(timeMs, commands);
      if (i % 20_000 === 0) await flushed(store);
    }
    await flushed(store);
  };
  apply(0, [encodeClusterCommand({ level: 2, life: null, isProvisional: false })]);
  const name = new Uint8Array(0);
  await each(1, (i) => ({ type: 'openSession', name, nonce: nonce(i), ttlMs: TTL_MS }));
  await each(1, (i) => operation({ type: 'leaseGrant', lease: BigInt(i + 1), ttlMs: TTL_MS }));
  const ref = (i) => ({ sessionId: i + 1, incarnation: 1, seq: 1, ackedSeq: 0 });
  await each(200_000, (i) => operation({ type: 'skip' }, ref(i)));
  await each(200_000, (i) => operation({ type: 'leaseKeepAlive', lease: BigInt(i + 1) }));
  const quietMs = costMs(() => apply(TTL_MS + 100_000, []));
  const startMs = costMs(() => new KvStateMachine({ store }));
  const endMs = costMs(() => apply(2 * TTL_MS, []));
  const what = `${count} sessions and leases`.padEnd(28);
  console.log(`${what} after a quiet time ${quietMs} ms, first of their end ${endMs} ms`);
  console.log(`${''.padEnd(28)} start ${startMs} ms`);
  await home.close();
  rmSync(directory, { recursive: true, force: true });
}

function operation(each, session = null) {
  return { type: 'operation', session, operation: each };
}

function nonce(i) {
  const bytes = new Uint8Array(16);
  new DataView(bytes.buffer).setUint32(0, i);
  return bytes;
}

function flushed(store) {
  return new Promise((resolve, reject) => {
    store.flush((error) => (error === null ? resolve() : reject(error)));
  });
}

function costMs(run) {
  const started = process.cpuUsage();
  run();
  const { user, system } = process.cpuUsage(started);
  return ((user + system) / 1000).toFixed(0);
}
