import { briefBytes, concatBytes, EMPTY_BYTES } from '../lib/index.ts';

/*
 * The subset of WebSocket framing (RFC 6455, section 5) that a text server needs. No extension is
 * negotiated, so the reserved bits are 0.
 *
 *   byte 0   end of the message (1 bit) | reserved (3) | kind (4)
 *   byte 1   is masked (1 bit) | length (7): up to 125; 126: u16 follows; 127: u64 follows
 *   then     mask (4 bytes) if masked, as all client frames are | payload
 */

const KIND = { continuation: 0, text: 1, binary: 2, close: 8, ping: 9, pong: 10 } as const;
const KINDS: readonly number[] = Object.values(KIND);

const FINAL = 0x80;
const RESERVED = 0x70;
const MASKED = 0x80;
const LENGTH = 0x7f;
const LENGTH_16 = 126;
const LENGTH_64 = 127;
const MASK_BYTES = 4;
/** Largest payload of a control frame, bytes. */
const CONTROL_BYTES_MAX = 125;

/** Why a connection is closed (section 7.4.1). */
export const CLOSE = {
  normal: 1000,
  goingAway: 1001,
  protocol: 1002,
  policy: 1008,
} as const;

export type CloseCode = (typeof CLOSE)[keyof typeof CLOSE];

/** An event from the client. A message comes in pieces, and the last one may be empty. */
export type SocketEvent =
  | { readonly type: 'data'; readonly bytes: Uint8Array; readonly isLast: boolean }
  | { readonly type: 'ping'; readonly bytes: Uint8Array }
  | { readonly type: 'pong' | 'close' };

/** The client broke the protocol, or a limit. */
export class SocketError extends Error {
  readonly code: CloseCode;

  constructor(code: CloseCode, message: string) {
    super(message);
    this.name = 'SocketError';
    this.code = code;
  }
}

/** Longest frame header: two bytes, a u64 and the mask. */
const HEAD_BYTES_MAX = 14;

/** A frame whose header has been read. */
interface Frame {
  readonly kind: number;
  readonly isFinal: boolean;
  readonly mask: Uint8Array;
  readonly length: number;
  /** Payload bytes read so far. */
  at: number;
}

/** Turns the bytes of a client into events. It keeps no message bytes, so it needs no limit. */
export class FrameReader {
  /** The beginning of a header, or of a control frame's payload. */
  #rest: Uint8Array = EMPTY_BYTES;
  #frame: Frame | null = null;
  #isInMessage = false;

  /** @throws SocketError. The reader is unusable afterwards. */
  *push(bytes: Uint8Array): Generator<SocketEvent, void, undefined> {
    const input = this.#rest.length === 0 ? bytes : concatBytes([this.#rest, bytes]);
    let at = 0;
    for (;;) {
      if (this.#frame === null) at += this.#readHead(input.subarray(at, at + HEAD_BYTES_MAX));
      const frame = this.#frame;
      if (frame === null) break;
      const length = Math.min(frame.length - frame.at, input.length - at);
      const isWhole = frame.at + length === frame.length;
      if (!isWhole && (length === 0 || frame.kind >= KIND.close)) break;
      const payload = unmasked(input.subarray(at, at + length), frame);
      at += length;
      frame.at += length;
      if (isWhole) this.#frame = null;
      yield eventOf(frame, payload, isWhole);
    }
    this.#rest = new Uint8Array(input.subarray(at));
  }

  /** Returns the header's length, or 0 if it is incomplete. */
  #readHead(input: Uint8Array): number {
    const [first, second] = [input[0], input[1]];
    if (first === undefined || second === undefined) return 0;
    if ((first & RESERVED) !== 0) throw new SocketError(CLOSE.protocol, 'unknown extension');
    if ((second & MASKED) === 0) throw new SocketError(CLOSE.protocol, 'frame is not masked');
    const short = second & LENGTH;
    const maskAt = 2 + (short === LENGTH_16 ? 2 : short === LENGTH_64 ? 8 : 0);
    if (input.length < maskAt + MASK_BYTES) return 0;
    let length = maskAt === 2 ? short : 0;
    for (let at = 2; at < maskAt; at++) length = length * 256 + (input[at] as number);
    const mask = input.subarray(maskAt, maskAt + MASK_BYTES);
    this.#frame = { kind: first & 0x0f, isFinal: (first & FINAL) !== 0, mask, length, at: 0 };
    this.#check(this.#frame);
    return maskAt + MASK_BYTES;
  }

  #check({ kind, isFinal, length }: Frame): void {
    if (!KINDS.includes(kind)) {
      throw new SocketError(CLOSE.protocol, `unknown frame opcode ${kind}`);
    }
    if (!Number.isSafeInteger(length)) throw new SocketError(CLOSE.protocol, 'frame is too long');
    if (kind >= KIND.close) {
      if (isFinal && length <= CONTROL_BYTES_MAX) return;
      throw new SocketError(CLOSE.protocol, 'control frame is fragmented or too long');
    }
    if ((kind === KIND.continuation) !== this.#isInMessage) {
      throw new SocketError(CLOSE.protocol, 'message fragments are out of order');
    }
    this.#isInMessage = !isFinal;
  }
}

function unmasked(bytes: Uint8Array, { mask, at }: Frame): Uint8Array {
  const payload = briefBytes(bytes.length);
  for (let i = 0; i < bytes.length; i++) {
    payload[i] = (bytes[i] as number) ^ (mask[(at + i) & 3] as number);
  }
  return payload;
}

function eventOf({ kind, isFinal }: Frame, bytes: Uint8Array, isWhole: boolean): SocketEvent {
  if (kind === KIND.close) return { type: 'close' };
  if (kind === KIND.pong) return { type: 'pong' };
  if (kind === KIND.ping) return { type: 'ping', bytes };
  return { type: 'data', bytes, isLast: isFinal && isWhole };
}

/** A whole message, or one of its fragments. */
export function textFrame(text: Uint8Array, { isFirst = true, isLast = true } = {}): Uint8Array {
  return frame(isFirst ? KIND.text : KIND.continuation, text, isLast);
}

export function pongFrame(payload: Uint8Array): Uint8Array {
  return frame(KIND.pong, payload);
}

export function closeFrame(code: CloseCode): Uint8Array {
  return frame(KIND.close, Uint8Array.of(code >> 8, code));
}

function frame(kind: number, payload: Uint8Array, isFinal = true): Uint8Array {
  const { length } = payload;
  const lengthBytes = length < LENGTH_16 ? 0 : length < 2 ** 16 ? 2 : 8;
  const bytes = new Uint8Array(2 + lengthBytes + length);
  const view = new DataView(bytes.buffer);
  bytes[0] = isFinal ? FINAL | kind : kind;
  bytes[1] = lengthBytes === 0 ? length : lengthBytes === 2 ? LENGTH_16 : LENGTH_64;
  if (lengthBytes === 2) view.setUint16(2, length);
  if (lengthBytes === 8) view.setBigUint64(2, BigInt(length));
  bytes.set(payload, 2 + lengthBytes);
  return bytes;
}
