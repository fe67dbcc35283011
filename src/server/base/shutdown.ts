import type { Log } from '../../io/index.ts';
import { asError, deferred } from '../../lib/index.ts';
import type { Closers } from './closers.ts';

/**
 * Closes a member, and only then reports why. An application may exit on that report, and some
 * closers save data.
 */
export class Shutdown {
  readonly #closers: Closers;
  readonly #log: Log;
  readonly #failed = deferred<Error>();
  readonly #stopped = deferred<Error | null>();
  /** Resolves when a failure begins the closing. */
  readonly failed: Promise<Error> = this.#failed.promise;
  /** Resolves with `failure` after all closers have run. */
  readonly stopped: Promise<Error | null> = this.#stopped.promise;
  /** The first failure, unless the owner has found its cause since. */
  failure: Error | null = null;

  constructor(closers: Closers, log: Log) {
    this.#closers = closers;
    this.#log = log;
  }

  readonly close = async (): Promise<void> => {
    try {
      await this.#closers.close();
    } catch (error) {
      this.failure ??= asError(error);
      throw error;
    } finally {
      this.#stopped.resolve(this.failure);
    }
  };

  readonly fail = (error: Error): void => {
    this.failure ??= error;
    this.#failed.resolve(error);
    this.close().catch((cause: Error) => {
      this.#log.error(`closing after a failure failed too: ${cause.message}`);
    });
  };
}
