import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { Worker } from 'node:worker_threads';
import { type Deferred, deferred } from '../../lib/index.ts';
import { loadBcrypt } from './bcrypt.ts';

/** A password for the thread to hash or check. */
export interface PasswordTask {
  readonly password: string;
  readonly work:
    | { readonly type: 'hash'; readonly cost: number }
    | { readonly type: 'verify'; readonly hash: string };
}
/** The bcrypt hash, or whether the password is right. */
export type PasswordResult = string | boolean;
export type PasswordReply = { readonly result: PasswordResult } | { readonly failure: string };

export interface PasswordThreadOptions {
  /** The program of the thread: compiled code. */
  readonly program: URL;
  /** The thread is terminated if a task takes longer, because it blocks all logins. */
  readonly taskMsMax: number;
}

/** Bcrypt on a thread, which the first password starts. */
export class PasswordThread {
  readonly #options: PasswordThreadOptions;
  #worker: Worker | null = null;
  /** The task that is on the thread. */
  #running: Deferred<PasswordResult> | null = null;

  constructor(options: PasswordThreadOptions) {
    this.#options = options;
  }

  /** One task at a time. Rejects when the thread ends, and when it takes too long. */
  async run(task: PasswordTask): Promise<PasswordResult> {
    const { program, taskMsMax } = this.#options;
    // Only tests run uncompiled source, where the thread's program does not exist.
    if (!existsSync(fileURLToPath(program))) return runHere(task);
    const running = deferred<PasswordResult>();
    this.#running = running;
    const timer = setTimeout(() => {
      const advice = 'set it again at a member with a lower --bcrypt-cost';
      this.#end(new Error(`a password took more than ${taskMsMax} ms: ${advice}`));
    }, taskMsMax);
    timer.unref();
    try {
      this.#worker ??= this.#start();
      this.#worker.postMessage(task);
      return await running.promise;
    } finally {
      clearTimeout(timer);
      this.#running = null;
    }
  }

  close(): void {
    this.#end(new Error(THREAD_ENDED));
  }

  #start(): Worker {
    const worker = new Worker(this.#options.program);
    // An idle thread must not keep the process alive.
    worker.unref();
    worker.on('message', (reply: PasswordReply) => {
      if ('result' in reply) this.#running?.resolve(reply.result);
      else this.#running?.reject(new Error(`bcrypt: ${reply.failure}`));
    });
    let cause: unknown;
    worker.once('error', (error) => {
      cause = error;
    });
    worker.once('exit', () => {
      if (this.#worker === worker) this.#end(new Error(THREAD_ENDED, { cause }));
    });
    return worker;
  }

  /** The next password starts another thread. */
  #end(error: Error): void {
    void this.#worker?.terminate();
    this.#worker = null;
    this.#running?.reject(error);
  }
}

export const THREAD_ENDED = 'the thread for passwords has ended';

function runHere({ password, work }: PasswordTask): Promise<PasswordResult> {
  const bcrypt = loadBcrypt();
  return work.type === 'hash'
    ? bcrypt.hash(password, work.cost)
    : bcrypt.compare(password, work.hash);
}
