import { parentPort } from 'node:worker_threads';
import { loadBcrypt } from './bcrypt.ts';
import type { PasswordReply, PasswordTask } from './passwords-thread.ts';

/* The thread that `PasswordHasher` starts. */

const { compareSync, hashSync } = loadBcrypt();

parentPort?.on('message', (task: PasswordTask) => {
  parentPort?.postMessage(resultOf(task));
});

function resultOf({ password, work }: PasswordTask): PasswordReply {
  try {
    const result =
      work.type === 'hash' ? hashSync(password, work.cost) : compareSync(password, work.hash);
    return { result };
  } catch (cause) {
    // A malformed hash, for example. It must not affect the next password.
    return { failure: cause instanceof Error ? cause.message : String(cause) };
  }
}
