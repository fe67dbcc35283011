import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { findFreePorts } from '../../cli/cluster/index.ts';
import { eventually, quorateCommand } from '../../cli/testing/process.ts';
import { Clerk } from '../../client/index.ts';

const OPEN_FILES_MAX = 200;
const IDLE_CLIENTS = 250;

let directory: string;
let member: ChildProcess;
let sockets: Socket[];

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'quorate-files-'));
  sockets = [];
});

afterEach(async () => {
  for (const socket of sockets) socket.destroy();
  if (member.kill('SIGKILL')) await once(member, 'exit');
  rmSync(directory, { recursive: true });
});

test.skipIf(process.platform !== 'linux')(
  'idle clients never take the descriptors that the log needs',
  async () => {
    const [port = 0] = await findFreePorts(1);
    const urls = ['--listen-client-urls', `http://127.0.0.1:${port}`];
    const args = ['serve', '--data-dir', directory, ...urls];
    const command = [...quorateCommand(), ...args, '--listen-peer-urls', 'http://127.0.0.1:0'];
    const shell = `ulimit -n ${OPEN_FILES_MAX}; exec "$0" "$@"`;
    member = spawn('sh', ['-c', shell, ...command], { stdio: 'ignore' });
    const clerk = await Clerk.connect({
      endpoints: `127.0.0.1:${port}`,
      requestTimeoutMs: 20_000,
    });
    try {
      await clerk.put('k', 'v');
      let refused = 0;
      for (let i = 0; i < IDLE_CLIENTS; i++) {
        const socket = connect(port, '127.0.0.1');
        socket.on('error', () => {});
        socket.on('close', () => refused++);
        sockets.push(socket);
      }
      await eventually('some are refused', 10_000, () => refused || null);
      // More than one log segment holds, so new segments must be created and opened.
      const value = 'x'.repeat(1_000_000);
      for (let i = 0; i < 20; i++) await clerk.put(`k${i}`, value);
      expect(refused).toBeLessThan(IDLE_CLIENTS);
      expect(member.exitCode).toBeNull();
    } finally {
      await clerk.close();
    }
  },
);
