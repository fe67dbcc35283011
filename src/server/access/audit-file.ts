import { constants } from 'node:fs';
import { type FileHandle, open, stat } from 'node:fs/promises';
import type { Clock, Log, Timer } from '../../io/index.ts';

/** Bounds of an audit file. */
const LIMITS = {
  /** Bytes that wait for the disk; lines beyond them are lost and counted. */
  pendingBytesMax: 1024 * 1024,
  /** Pause before the next attempt after an error, milliseconds. */
  retryMs: 1_000,
  /** How long the last lines may take at the end, milliseconds. */
  closeMs: 2_000,
} as const;

const FLAGS =
  constants.O_APPEND |
  constants.O_CREAT |
  constants.O_WRONLY |
  // With this flag, a named pipe without a reader fails instead of blocking.
  constants.O_NONBLOCK;
const MODE = 0o600;

export interface AuditFileParts {
  readonly path: string;
  readonly clock: Clock;
  readonly log: Log;
  /** Builds the line that reports the number of lost lines, line feed included. */
  readonly lossLine: (lines: number) => string;
}

/**
 * An append-only file of lines. No caller ever waits for the disk:
 *
 *      write(line) ──► pending (≤ 1 MiB) ──► one write under way ──► file
 *                         └─ full: count ──► "n lost" as soon as there is room again
 *
 * If the file was moved, as in log rotation, the next lines start a new file.
 */
export class AuditFile {
  readonly #parts: AuditFileParts;
  #file: FileHandle;
  #pending: Buffer[] = [];
  #pendingBytes = 0;
  /** The bytes being written, from `#offset` on. Null when idle. */
  #leaving: Buffer | null = null;
  #offset = 0;
  #lostLines = 0;
  /** A system call is pending. */
  #isWriting = false;
  /** The operator was told that lines do not arrive. */
  #isWarned = false;
  #retry: Timer | null = null;
  #onIdle: (() => void) | null = null;
  #closing: Promise<void> | null = null;

  private constructor(parts: AuditFileParts, file: FileHandle) {
    this.#parts = parts;
    this.#file = file;
  }

  /** Rejects with the system's error when the file cannot be written. */
  static async open(parts: AuditFileParts): Promise<AuditFile> {
    return new AuditFile(parts, await open(parts.path, FLAGS, MODE));
  }

  /** Takes one line, line feed included. */
  write(line: string): void {
    if (this.#closing !== null) return;
    const bytes = Buffer.from(line);
    const heldBytes = this.#pendingBytes + (this.#leaving?.length ?? 0);
    if (heldBytes + bytes.length > LIMITS.pendingBytesMax) {
      this.#lostLines++;
      this.#warn('the disk does not keep up');
      return;
    }
    this.#enqueue(bytes);
    if (this.#leaving === null) this.#writeNext();
  }

  /** Resolves when the last lines are in the file, or after `LIMITS.closeMs`. */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    if (this.#leaving !== null) {
      await new Promise<void>((resolve) => {
        const timer = this.#parts.clock.setTimer(LIMITS.closeMs, resolve);
        this.#onIdle = () => {
          timer.cancel();
          resolve();
        };
      });
    }
    this.#retry?.cancel();
    // If the disk hangs, closing would hang too.
    if (!this.#isWriting) await this.#file.close();
  }

  #enqueue(bytes: Buffer): void {
    this.#pending.push(bytes);
    this.#pendingBytes += bytes.length;
  }

  #writeNext(): void {
    if (this.#lostLines > 0) {
      this.#enqueue(Buffer.from(this.#parts.lossLine(this.#lostLines)));
      this.#lostLines = 0;
    }
    if (this.#pending.length === 0) {
      this.#leaving = null;
      this.#onIdle?.();
      return;
    }
    this.#leaving = Buffer.concat(this.#pending);
    this.#offset = 0;
    this.#pending = [];
    this.#pendingBytes = 0;
    this.#attempt(this.#leaving);
  }

  #attempt(bytes: Buffer): void {
    this.#isWriting = true;
    this.#writeAll(bytes).then(
      () => {
        this.#isWriting = false;
        if (this.#isWarned) this.#parts.log.info('the audit log is written again');
        this.#isWarned = false;
        this.#writeNext();
      },
      (error: Error) => {
        this.#isWriting = false;
        this.#warn(error.message);
        this.#retry = this.#parts.clock.setTimer(LIMITS.retryMs, () => this.#attempt(bytes));
      },
    );
  }

  async #writeAll(bytes: Buffer): Promise<void> {
    if (await this.#wasMoved()) {
      const file = await open(this.#parts.path, FLAGS, MODE);
      const former = this.#file;
      this.#file = file;
      // The new file begins with a whole line.
      if (this.#offset > 0) this.#offset = bytes.lastIndexOf(0x0a, this.#offset - 1) + 1;
      await former.close();
    }
    while (this.#offset < bytes.length) {
      const { bytesWritten } = await this.#file.write(bytes, this.#offset);
      this.#offset += bytesWritten;
    }
  }

  /** Whether the path no longer names the open file. */
  async #wasMoved(): Promise<boolean> {
    // Windows numbers files with 64 bits, so two of them may round to the same `number`.
    const own = await this.#file.stat({ bigint: true });
    try {
      const named = await stat(this.#parts.path, { bigint: true });
      return named.ino !== own.ino || named.dev !== own.dev;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return true;
      throw error;
    }
  }

  /** Warns only once until a write succeeds again. */
  #warn(reason: string): void {
    if (this.#isWarned) return;
    this.#isWarned = true;
    this.#parts.log.warn('the audit log cannot be written: records may be lost', {
      file: this.#parts.path,
      reason,
    });
  }
}
