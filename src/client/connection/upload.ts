import type { ClientHttp2Session, ClientHttp2Stream } from 'node:http2';
import { concatBytes } from '../../lib/index.ts';
import { CLERK_LIMITS } from '../limits.ts';

/**
 * The sending side of a call. The operating system buffers megabytes, however slow the link is. To
 * see real progress, we send a PING after each piece. Its answer proves that the piece arrived:
 *
 *   piece ─ PING ─ piece ─ PING ─ piece ─▶          ◀─ answer ─ answer ─
 */
export class Upload {
  readonly #session: ClientHttp2Session | null;
  readonly #stream: ClientHttp2Stream;
  readonly #onArrived: () => void;
  #waiting: Uint8Array[] = [];
  #isWriting = false;
  #isEnding = false;
  /** Bytes passed to `send`, bytes sent, and bytes confirmed. */
  #givenBytes = 0;
  #sentBytes = 0;
  #arrivedBytes = 0;
  /** `#sentBytes` when the last PING left. */
  #markedBytes = 0;

  /**
   * `onArrived` is called when `unsentBytes` falls. Without a `session` to ping, a piece counts as
   * arrived once it is written.
   */
  constructor(
    stream: ClientHttp2Stream,
    session: ClientHttp2Session | null,
    onArrived: () => void,
  ) {
    this.#session = session;
    this.#stream = stream;
    this.#onArrived = onArrived;
  }

  /** Bytes not known to have arrived. No PING confirms the last piece. */
  get unsentBytes(): number {
    return this.#givenBytes - this.#arrivedBytes;
  }

  send(bytes: Uint8Array): void {
    this.#givenBytes += bytes.length;
    this.#waiting.push(bytes);
    this.#pump();
  }

  /** Sends the last bytes. */
  end(bytes: Uint8Array): void {
    this.#isEnding = true;
    this.send(bytes);
  }

  #pump(): void {
    if (this.#isWriting || this.#waiting.length === 0 || !this.#stream.writable) return;
    const piece = this.#take();
    if (this.#isEnding && this.#waiting.length === 0) {
      this.#stream.end(piece);
      return;
    }
    this.#isWriting = true;
    this.#stream.write(piece, () => {
      this.#isWriting = false;
      this.#sentBytes += piece.length;
      if (this.#sentBytes - this.#markedBytes >= CLERK_LIMITS.pieceBytes) this.#mark();
      this.#pump();
    });
  }

  /** The next bytes, up to one piece. */
  #take(): Uint8Array {
    const parts: Uint8Array[] = [];
    let room = CLERK_LIMITS.pieceBytes;
    let at = 0;
    for (; at < this.#waiting.length && room > 0; at++) {
      const next = this.#waiting[at] as Uint8Array;
      parts.push(next.subarray(0, room));
      if (next.length > room) {
        this.#waiting[at] = next.subarray(room);
        break;
      }
      room -= next.length;
    }
    this.#waiting.splice(0, at);
    return parts.length === 1 ? (parts[0] as Uint8Array) : concatBytes(parts);
  }

  #mark(): void {
    if (this.#stream.destroyed || this.#session?.destroyed === true) return;
    const markedBytes = this.#sentBytes;
    const confirm = (error: Error | null): void => {
      if (error !== null) return; // the connection's owner gets this error too
      this.#arrivedBytes = Math.max(this.#arrivedBytes, markedBytes);
      this.#onArrived();
    };
    if (this.#session === null) confirm(null);
    if (this.#session?.ping(confirm) !== false) this.#markedBytes = markedBytes;
  }
}
