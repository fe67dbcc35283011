import type { Io, Log } from '../../io/index.ts';
import { asError, deferred } from '../../lib/index.ts';
import type { Closers } from './closers.ts';
import type { FileWatch } from './file-watch.ts';

/** A failure is reported this long after the rescue at the latest, because a dead disk can hang. */
const CLOSING_MS_MAX = 15_000;

/**
 * Closes a member, and only then reports why. An application may exit on that report, and some
 * closers save data.
 */
export class Shutdown {
  readonly #closers: Closers;
  readonly #log: Log;
  readonly #failed = deferred<Error>();
  readonly #rescued = deferred<void>();
  readonly #stopped = deferred<Error | null>();
  /** Resolves when a failure begins the closing. */
  readonly failed: Promise<Error> = this.#failed.promise;
  /** Resolves when the rescue has ended, or none is needed. */
  readonly rescued: Promise<void> = this.#rescued.promise;
  /** Resolves with `failure` after all closers have run. */
  readonly stopped: Promise<Error | null> = this.#stopped.promise;
  /** The first failure, unless the owner has found its cause since. */
  failure: Error | null = null;

  constructor(closers: Closers, { clock, log }: Pick<Io, 'clock' | 'log'>) {
    this.#closers = closers;
    this.#log = log;
    void Promise.all([this.failed, this.rescued]).then(async () => {
      const timer = clock.setTimer(CLOSING_MS_MAX, () => this.#stopped.resolve(this.failure));
      await this.stopped;
      timer.cancel();
    });
  }

  /** Adds the closer that waits for a rescue. Null: the member has no files. */
  addWatch(watch: Promise<Pick<FileWatch, 'close'>> | null): void {
    this.#closers.add(async () => {
      try {
        await (await watch)?.close({ hasFailed: this.failure !== null });
      } finally {
        this.#rescued.resolve();
      }
    });
  }

  /**
   * Adds the closer of the peer links, and also runs it if a hung disk blocks an earlier one. Open
   * links would hide the failure from the peers. Their `close` must be safe to call twice.
   */
  addLinks(links: { close(): Promise<void> }): void {
    this.#closers.add(() => links.close());
    // The closer reports a failure.
    void this.stopped.then(() => Promise.allSettled([links.close()]));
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
