import { concatBytes } from '../lib/index.ts';

/*
 * The subset of WebSocket framing (RFC 6455, section 5) that a text server needs. No extension is
 * negotiated, so the reserved bits are 0.
 *
 *   byte 0   end of the message (1 bit) | reserved (3) | kind (4)
 *   byte 1   is masked (1 bit) | length (7): up to 125; 126: u16 follows; 127: u64 follows
 *   then     mask (4 bytes) if masked, as all client frames are | payload
 */

const KIND = { continuation: 0, text: 1, binary: 2, close: 8, ping: 9, pong: 10 } as const;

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
export const CLOSE = { normal: 1000, goingAway: 1001, protocol: 1002, tooLarge: 1009 } as const;

export type CloseCode = (typeof CLOSE)[keyof typeof CLOSE];

/** A message or control frame from the client. */
export type SocketEvent =
  | { readonly type: 'message' | 'ping'; readonly bytes: Uint8Array }
  | { readonly type: 'close' };

/** The client broke the protocol, or a limit. */
export class SocketError extends Error {
  readonly code: CloseCode;

  constructor(code: CloseCode, message: string) {
    super(message);
    this.name = 'SocketError';
    this.code = code;
  }
}

/** Cuts the bytes of a client into messages, however they arrive. */
export class FrameReader {
  readonly #messageBytesMax: number;
  /** Bytes of an incomplete frame. */
  #rest: Uint8Array[] = [];
  #restBytes = 0;
  /** Parsing waits until this many bytes have arrived. */
  #neededBytes = 0;
  /** Fragments of the current message; null between messages. */
  #parts: Uint8Array[] | null = null;
  #bytes = 0;

  constructor(messageBytesMax: number) {
    this.#messageBytesMax = messageBytesMax;
  }

  /** @throws SocketError */
  *push(bytes: Uint8Array): Generator<SocketEvent, void, undefined> {
    this.#rest.push(bytes.slice());
    this.#restBytes += bytes.length;
    if (this.#restBytes < this.#neededBytes) return;
    const input = concatBytes(this.#rest);
    let at = 0;
    let frame = this.#frameAt(input, at);
    while (typeof frame === 'object') {
      at = frame.end;
      const event = this.#take(frame);
      if (event !== null) yield event;
      frame = this.#frameAt(input, at);
    }
    this.#neededBytes = frame - at;
    this.#rest = [input.subarray(at)];
    this.#restBytes = input.length - at;
  }

  /** Returns the frame or, if it is incomplete, the minimum input length needed. */
  #frameAt(input: Uint8Array, start: number): Frame | number {
    const [first, second] = [input[start], input[start + 1]];
    if (first === undefined || second === undefined) return start + 2;
    if ((first & RESERVED) !== 0) throw new SocketError(CLOSE.protocol, 'unknown extension');
    if ((second & MASKED) === 0) throw new SocketError(CLOSE.protocol, 'frame is not masked');
    const view = new DataView(input.buffer, input.byteOffset, input.byteLength);
    let length = second & LENGTH;
    let at = start + 2;
    const lengthBytes = length === LENGTH_16 ? 2 : length === LENGTH_64 ? 8 : 0;
    if (input.length < at + lengthBytes) return at + lengthBytes;
    if (lengthBytes === 2) length = view.getUint16(at);
    if (lengthBytes === 8) length = Number(view.getBigUint64(at));
    at += lengthBytes;
    const isControl = (first & 0x08) !== 0;
    if (isControl && (length > CONTROL_BYTES_MAX || (first & FINAL) === 0)) {
      throw new SocketError(CLOSE.protocol, 'control frame is fragmented or too long');
    }
    if (!isControl && this.#bytes + length > this.#messageBytesMax) {
      const text = `a message is larger than ${this.#messageBytesMax} bytes`;
      throw new SocketError(CLOSE.tooLarge, text);
    }
    const end = at + MASK_BYTES + length;
    if (input.length < end) return end;
    const payload = input.slice(at + MASK_BYTES, end);
    for (let i = 0; i < length; i++) {
      payload[i] = (payload[i] as number) ^ (input[at + (i & 3)] as number);
    }
    return { kind: first & 0x0f, isFinal: (first & FINAL) !== 0, payload, end };
  }

  #take({ kind, isFinal, payload }: Frame): SocketEvent | null {
    switch (kind) {
      case KIND.close:
        return { type: 'close' };
      case KIND.ping:
        return { type: 'ping', bytes: payload };
      case KIND.pong:
        return null;
      case KIND.text:
      case KIND.binary:
      case KIND.continuation:
        break;
      default:
        throw new SocketError(CLOSE.protocol, `unknown frame opcode ${kind}`);
    }
    if ((kind === KIND.continuation) !== (this.#parts !== null)) {
      throw new SocketError(CLOSE.protocol, 'message fragments are out of order');
    }
    const parts = this.#parts ?? [];
    parts.push(payload);
    this.#bytes += payload.length;
    this.#parts = isFinal ? null : parts;
    if (!isFinal) return null;
    this.#bytes = 0;
    return { type: 'message', bytes: concatBytes(parts) };
  }
}

interface Frame {
  readonly kind: number;
  readonly isFinal: boolean;
  readonly payload: Uint8Array;
  /** Offset of the next frame. */
  readonly end: number;
}

export function textFrame(text: Uint8Array): Uint8Array {
  return frame(KIND.text, text);
}

export function pongFrame(payload: Uint8Array): Uint8Array {
  return frame(KIND.pong, payload);
}

export function closeFrame(code: CloseCode): Uint8Array {
  return frame(KIND.close, Uint8Array.of(code >> 8, code));
}

function frame(kind: number, payload: Uint8Array): Uint8Array {
  const { length } = payload;
  const lengthBytes = length < LENGTH_16 ? 0 : length < 2 ** 16 ? 2 : 8;
  const bytes = new Uint8Array(2 + lengthBytes + length);
  const view = new DataView(bytes.buffer);
  bytes[0] = FINAL | kind;
  bytes[1] = lengthBytes === 0 ? length : lengthBytes === 2 ? LENGTH_16 : LENGTH_64;
  if (lengthBytes === 2) view.setUint16(2, length);
  if (lengthBytes === 8) view.setBigUint64(2, BigInt(length));
  bytes.set(payload, 2 + lengthBytes);
  return bytes;
}
