import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import type { Worker } from 'node:worker_threads';
import { GrpcError } from '../../grpc/index.ts';
import { type Deferred, deferred } from '../../lib/index.ts';
import { startThread } from '../start-thread.ts';
import { loadBcrypt } from './bcrypt.ts';
import { stopped, tooCostly } from './login-errors.ts';

/** A password for the thread to hash or check. */
export interface PasswordTask {
  readonly password: string;
  readonly work:
    | { readonly type: 'hash'; readonly cost: number }
    | { readonly type: 'verify'; readonly hash: string };
}
/** The bcrypt hash, or whether the password is right. */
export type PasswordResult = string | boolean;
/** A thread sends `loaded` once, and then `done` for each task. */
export type PasswordReply =
  | { readonly type: 'loaded' }
  | { readonly type: 'done'; readonly result: PasswordResult };

export interface PasswordThreadOptions {
  /** The program of the thread: compiled code. */
  readonly program: URL;
  /** The thread is terminated if a task takes longer, because it blocks other logins. */
  readonly taskMsMax: number;
}

/** Bcrypt on a thread, which the first password starts. */
export class PasswordThread {
  readonly #options: PasswordThreadOptions;
  #worker: Worker | null = null;
  /** True once `#worker` has loaded its libraries. */
  #isLoaded = false;
  /** The task that is on the thread. */
  #running: Deferred<PasswordResult> | null = null;

  constructor(options: PasswordThreadOptions) {
    this.#options = options;
  }

  /** One task at a time. Rejects with a GrpcError if the thread ends or takes too long. */
  async run(task: PasswordTask): Promise<PasswordResult> {
    try {
      // Only tests run uncompiled source, where the thread's program does not exist.
      const isCompiled = existsSync(fileURLToPath(this.#options.program));
      return await (isCompiled ? this.#runOnThread(task) : runHere(task));
    } catch (cause) {
      if (cause instanceof GrpcError) throw cause;
      const text = 'etcdserver: the thread for passwords has failed: try again';
      throw new GrpcError('UNAVAILABLE', text, { cause });
    }
  }

  close(): void {
    this.#end(stopped());
  }

  async #runOnThread(task: PasswordTask): Promise<PasswordResult> {
    const { taskMsMax } = this.#options;
    const running = deferred<PasswordResult>();
    this.#running = running;
    const timer = setTimeout(() => {
      this.#end(tooCostly(`a password took more than ${taskMsMax} ms`));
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

  #start(): Worker {
    const worker = startThread(this.#options.program);
    // An ended thread can still deliver events. They must not settle the next task.
    worker.on('message', (reply: PasswordReply) => {
      if (this.#worker !== worker) void worker.terminate();
      else if (reply.type === 'loaded') this.#isLoaded = true;
      else this.#running?.resolve(reply.result);
    });
    worker.on('error', (error) => {
      if (this.#worker === worker) this.#end(error);
    });
    worker.once('exit', (code) => {
      if (this.#worker === worker) this.#end(new Error(`the thread exited with code ${code}`));
    });
    // An idle thread must not keep the process alive. A later listener would undo this.
    worker.unref();
    return worker;
  }

  /** The next password starts another thread. */
  #end(error: Error): void {
    // Terminating a thread while it loads native code aborts the process. Such a thread is
    // terminated at its first message instead.
    if (this.#isLoaded) void this.#worker?.terminate();
    this.#isLoaded = false;
    this.#worker = null;
    this.#running?.reject(error);
  }
}

function runHere({ password, work }: PasswordTask): Promise<PasswordResult> {
  const bcrypt = loadBcrypt();
  return work.type === 'hash'
    ? bcrypt.hash(password, work.cost)
    : bcrypt.compare(password, work.hash);
}
