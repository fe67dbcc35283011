import { parentPort } from 'node:worker_threads';
import { compareSync, hashSync } from 'bcryptjs';
import type { PasswordTask } from './passwords-thread.ts';

/* The thread that `PasswordThread` starts. An exception ends the thread and fails one task. */

parentPort?.on('message', ({ password, work }: PasswordTask) => {
  const result =
    work.type === 'hash' ? hashSync(password, work.cost) : compareSync(password, work.hash);
  parentPort?.postMessage(result);
});
