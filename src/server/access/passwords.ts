import { type Deferred, deferred } from '../../lib/index.ts';
import { PASSWORD_COST } from './bcrypt.ts';
import { FairQueue } from './fair-queue.ts';
import {
  type PasswordResult,
  type PasswordTask,
  PasswordThread,
  type PasswordThreadOptions,
  THREAD_ENDED,
} from './passwords-thread.ts';

export interface PasswordOptions extends Partial<PasswordThreadOptions> {
  /** Cost of new hashes: 2^cost rounds each. etcd: `--bcrypt-cost`, 10. */
  readonly cost?: number | undefined;
}

interface Waiting {
  readonly task: PasswordTask;
  readonly done: Deferred<PasswordResult>;
}

/** Passwords that wait to be hashed. */
const HASHES = { eachMax: 32, allMax: 32 } as const;
/** Passwords that wait to be checked. One address can queue a few seconds of work. */
const CHECKS = { eachMax: 64, allMax: 1_024 } as const;
const TASK_MS_MAX = 60_000;
const PROGRAM = new URL('./passwords-worker.js', import.meta.url);

/** Hashes and checks passwords on a thread of its own, one after the other. */
export class PasswordHasher {
  readonly #cost: number;
  readonly #thread: PasswordThread;
  readonly #waiting = {
    hash: new FairQueue<Waiting>(HASHES),
    verify: new FairQueue<Waiting>(CHECKS),
  };
  /** Pending checks, by hash and password. */
  readonly #checks = new Map<string, Promise<PasswordResult>>();
  #isBusy = false;
  #isClosed = false;

  constructor({
    cost = PASSWORD_COST.default,
    taskMsMax = TASK_MS_MAX,
    program = PROGRAM,
  }: PasswordOptions = {}) {
    this.#cost = cost;
    this.#thread = new PasswordThread({ program, taskMsMax });
  }

  /** The bcrypt hash; null at once if too many passwords wait. Rejects after `close`. */
  async hash(password: string): Promise<string | null> {
    const hash = await this.#enter({ password, work: { type: 'hash', cost: this.#cost } }, '');
    return hash as string | null;
  }

  /**
   * Whether the password matches `hash`, a bcrypt hash of any cost; null at once if too many wait.
   * Rejects after `close`, and if the check takes too long. `remote` is the client's address, so
   * that a client that guesses passwords does not delay the others.
   */
  async verify(password: string, hash: string, remote: string): Promise<boolean | null> {
    const key = `${hash}\n${password}`;
    // A restarting service logs in from many places at once. One check serves them all.
    const shared = this.#checks.get(key);
    if (shared !== undefined) return (await shared) as boolean;
    const check = this.#enter({ password, work: { type: 'verify', hash } }, remote);
    if (check === null) return null;
    this.#checks.set(key, check);
    try {
      return (await check) as boolean;
    } finally {
      this.#checks.delete(key);
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#thread.close();
    for (const queue of Object.values(this.#waiting)) {
      for (let next = queue.shift(); next !== null; next = queue.shift()) {
        next.done.reject(new Error(THREAD_ENDED));
      }
    }
  }

  /** Null: too many wait. */
  #enter(task: PasswordTask, sender: string): Promise<PasswordResult> | null {
    if (this.#isClosed) return Promise.reject(new Error(THREAD_ENDED));
    const done = deferred<PasswordResult>();
    if (!this.#waiting[task.work.type].push(sender, { task, done })) return null;
    if (!this.#isBusy) void this.#work();
    return done.promise;
  }

  /** Logins and new passwords take turns, so that neither waits for all of the other. */
  async #work(): Promise<void> {
    this.#isBusy = true;
    const { hash, verify } = this.#waiting;
    let isLogin = true;
    while (hash.size + verify.size > 0) {
      const next = isLogin ? verify.shift() : hash.shift();
      isLogin = !isLogin;
      if (next !== null)
        await this.#thread.run(next.task).then(next.done.resolve, next.done.reject);
    }
    this.#isBusy = false;
  }
}
