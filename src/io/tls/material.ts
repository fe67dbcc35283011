import type { Clock, Timer } from '../clock.ts';
import type { Log } from '../log.ts';
import { LogThrottle } from '../log-throttle.ts';
import { readCredentials, type TlsCredentials, TlsError, type TlsFiles } from './credentials.ts';
import { TLS_LIMITS } from './limits.ts';
import { TLS_PROTOCOL, type TlsProtocol } from './protocol.ts';

/**
 * The current credentials, reloaded whenever the files change. If the new files are unusable, the
 * old credentials stay, and a warning is logged until the files are fixed.
 */
export interface TlsMaterial {
  readonly current: TlsCredentials;
  /** Calls `listener` when new credentials take effect. Returns a function that unsubscribes. */
  onChange(listener: () => void): () => void;
  /** Checks the files now; true if new credentials took effect. Never rejects. */
  reload(): Promise<boolean>;
  /** Stops watching the files. Safe to call twice. */
  close(): void;
}

export interface TlsMaterialOptions {
  readonly files: TlsFiles;
  /** Default TLS_PROTOCOL. */
  readonly protocol?: TlsProtocol;
  readonly clock: Clock;
  readonly log: Log;
}

/** @throws TlsError for files that are missing, broken or do not fit together. */
export async function openTlsMaterial(options: TlsMaterialOptions): Promise<TlsMaterial> {
  const protocol = options.protocol ?? TLS_PROTOCOL;
  const material = new WatchedMaterial(options, await readCredentials(options.files, protocol));
  material.watch();
  return material;
}

class WatchedMaterial implements TlsMaterial {
  current: TlsCredentials;
  readonly #files: TlsFiles;
  readonly #protocol: TlsProtocol;
  readonly #clock: Clock;
  readonly #log: Log;
  readonly #complaints: LogThrottle;
  readonly #listeners = new Set<() => void>();
  #timer: Timer | null = null;
  /** Time of the last expiry warning; null before the first. */
  #warnedMs: number | null = null;
  #closed = false;

  constructor(options: TlsMaterialOptions, credentials: TlsCredentials) {
    this.current = credentials;
    this.#files = options.files;
    this.#protocol = options.protocol ?? TLS_PROTOCOL;
    this.#clock = options.clock;
    this.#log = options.log;
    this.#complaints = new LogThrottle(options.log, options.clock);
  }

  /** Warns if necessary, and schedules the next check of the files. */
  watch(): void {
    if (this.#closed) return;
    this.#warnOfEnd();
    this.#timer = this.#clock.setTimer(TLS_LIMITS.reloadIntervalMs, () => {
      void this.reload().then(() => this.watch());
    });
  }

  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  async reload(): Promise<boolean> {
    try {
      const read = await readCredentials(this.#files, this.#protocol);
      if (this.#closed || read.fingerprint === this.current.fingerprint) return false;
      this.current = read;
    } catch (error) {
      if (!(error instanceof TlsError)) throw error;
      this.#complaints.warn(error.message, 'certificates on disk cannot be used', {
        problem: error.message,
        advice: 'the current certificates stay in use until the files are fixed',
      });
      return false;
    }
    this.#log.info('new certificates are in force', this.#end());
    for (const listener of this.#listeners) listener();
    return true;
  }

  close(): void {
    this.#closed = true;
    this.#timer?.cancel();
    this.#listeners.clear();
  }

  #warnOfEnd(): void {
    const { expiryWarningMs, expiryWarningIntervalMs } = TLS_LIMITS;
    const leftMs = this.current.firstEnd.expiresMs - this.#clock.wallMs();
    if (leftMs > expiryWarningMs) return;
    const nowMs = this.#clock.nowMs();
    if (this.#warnedMs !== null && nowMs - this.#warnedMs < expiryWarningIntervalMs) return;
    this.#warnedMs = nowMs;
    if (leftMs > 0) this.#log.warn('certificate expires soon', this.#end());
    else this.#log.error('certificate has expired', this.#end());
  }

  #end(): { file: string; subject: string; expires: string } {
    const { file, subject, expiresMs } = this.current.firstEnd;
    return { file, subject, expires: new Date(expiresMs).toISOString() };
  }
}
