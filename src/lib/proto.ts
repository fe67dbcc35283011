import { assert } from './assert.ts';
import { copyBytes } from './bytes.ts';
import { DecodeError } from './reader.ts';
import { utf8Bytes, utf8String } from './utf8.ts';
import { setVarint } from './writer.ts';

/*
 * The protobuf wire format (https://protobuf.dev/programming-guides/encoding), as far as proto3
 * messages need it: a message is a row of fields, a field is a tag and a value.
 *
 *   tag   := varint(field number << 3 | wire type)
 *   value := varint (type 0) | 8 bytes, little-endian (type 1) | length and bytes (type 2)
 *            | 4 bytes (type 5, skipped only)        Groups (types 3 and 4) are refused.
 *
 * The writer's output is canonical: minimal varints, no field that holds its default. Methods
 * with `Always` also write defaults: for members of a oneof and for elements of a list.
 */

const VARINT = 0;
const FIXED64 = 1;
const LENGTH = 2;
const FIXED32 = 5;

/** A buffer that grew beyond this is given back after the message. */
const RETAINED_BYTES_MAX = 256 * 1024;
/** Longest varint of a uint64. */
const VARINT_BYTES_MAX = 10;
/** Messages up to this size share one allocation, like Node's Buffers. That saves 400 ns each. */
const SHARED_BYTES_MAX = 1024;
const SLAB_BYTES = 8192;
/** The default bound on fields. It is a small integer for V8, and no message reaches it. */
const FIELDS_MAX = 2 ** 30 - 1;

/**
 * Writes protobuf messages consecutively into a slab. Messages up to SHARED_BYTES_MAX are returned
 * as views of it. Larger ones are copied out.
 */
export class ProtoWriter {
  #slab = new Uint8Array(SLAB_BYTES);
  /** Where the next message begins in the slab. */
  #slabAt = 0;
  /** For messages that have no room in a slab; null until there was one. */
  #large: Uint8Array<ArrayBuffer> | null = null;
  /** The buffer being written: `#slab` or `#large`. */
  #bytes = this.#slab;
  #buffer = this.#bytes.buffer;
  #view = new DataView(this.#buffer);
  /** The start and current end of the message in that buffer. */
  #start = 0;
  #length = 0;

  /** An integer in 0 … 2^53 − 1 (uint32, uint64, enum); 0 is left out. */
  uint(field: number, value: number): void {
    if (value !== 0) this.uintAlways(field, value);
  }

  uintAlways(field: number, value: number): void {
    const isInRange = Number.isSafeInteger(value) && value >= 0;
    if (!isInRange) assert(false, 'uint out of range', { field, value });
    this.#reserve(2 * VARINT_BYTES_MAX);
    this.#varint((field << 3) | VARINT);
    this.#varint(value);
  }

  /** The low 64 bits as a varint (uint64, and int64 in two's complement); 0 is left out. */
  uint64(field: number, value: bigint): void {
    if (value !== 0n) this.uint64Always(field, value);
  }

  uint64Always(field: number, value: bigint): void {
    this.#reserve(2 * VARINT_BYTES_MAX);
    this.#varint((field << 3) | VARINT);
    // Split through memory, because every bigint operation allocates.
    this.#view.setBigUint64(this.#length, value, true);
    let low = this.#view.getUint32(this.#length, true);
    let high = this.#view.getUint32(this.#length + 4, true);
    while (high > 0 || low >= 0x80) {
      this.#bytes[this.#length++] = (low & 0x7f) | 0x80;
      low = ((high << 25) | (low >>> 7)) >>> 0;
      high >>>= 7;
    }
    this.#bytes[this.#length++] = low;
  }

  /** A boolean; false is left out. */
  bool(field: number, value: boolean): void {
    if (value) this.uintAlways(field, 1);
  }

  /** 64 opaque bits; 0 is left out. */
  fixed64(field: number, value: bigint): void {
    if (value !== 0n) this.fixed64Always(field, value);
  }

  fixed64Always(field: number, value: bigint): void {
    this.#reserve(VARINT_BYTES_MAX + 8);
    this.#varint((field << 3) | FIXED64);
    this.#view.setBigUint64(this.#length, value, true);
    this.#length += 8;
  }

  /** Bytes; empty ones are left out. */
  bytes(field: number, value: Uint8Array): void {
    if (value.length !== 0) this.bytesAlways(field, value);
  }

  bytesAlways(field: number, value: Uint8Array): void {
    const length = value.length;
    this.#reserve(2 * VARINT_BYTES_MAX + length);
    this.#varint((field << 3) | LENGTH);
    this.#varint(length);
    copyBytes(this.#bytes, this.#length, value);
    this.#length += length;
  }

  /** Fields that are already encoded. */
  fields(encoded: Uint8Array): void {
    this.#reserve(encoded.length);
    copyBytes(this.#bytes, this.#length, encoded);
    this.#length += encoded.length;
  }

  /** Text as UTF-8; the empty string is left out. */
  string(field: number, value: string): void {
    if (value !== '') this.bytesAlways(field, utf8Bytes(value));
  }

  stringAlways(field: number, value: string): void {
    this.bytesAlways(field, utf8Bytes(value));
  }

  /** Begins a nested message. Write its fields, then pass the result to `end`. */
  begin(field: number): number {
    this.#reserve(VARINT_BYTES_MAX + 1);
    this.#varint((field << 3) | LENGTH);
    return ++this.#length - this.#start;
  }

  /** Ends a nested message, and writes its length in front, where one byte was reserved. */
  end(begun: number): void {
    let start = this.#start + begun;
    const length = this.#length - start;
    if (length < 0x80) {
      this.#bytes[start - 1] = length;
      return;
    }
    const shift = varintBytes(length) - 1;
    this.#reserve(shift);
    start = this.#start + begun;
    this.#bytes.copyWithin(start + shift, start, this.#length);
    this.#length = start - 1;
    this.#varint(length);
    this.#length += length;
  }

  /**
   * Returns the message, which will not change, and empties the writer. Messages up to
   * SHARED_BYTES_MAX share a slab, so keeping one retains SLAB_BYTES.
   */
  finish(): Uint8Array {
    const length = this.#length - this.#start;
    if (this.#bytes === this.#slab && length <= SHARED_BYTES_MAX) {
      this.#slabAt = this.#length;
      this.#start = this.#length;
      return new Uint8Array(this.#buffer, this.#slabAt - length, length);
    }
    const out = this.#bytes.slice(this.#start, this.#length);
    this.clear();
    return out;
  }

  /** Forgets what was written. */
  clear(): void {
    if (this.#large !== null && this.#large.length > RETAINED_BYTES_MAX) this.#large = null;
    if (this.#bytes !== this.#slab) this.#writeTo(this.#slab);
    this.#start = this.#slabAt;
    this.#length = this.#slabAt;
  }

  /** The caller has reserved the room. */
  #varint(value: number): void {
    this.#length = setVarint(this.#bytes, this.#length, value);
  }

  #reserve(bytes: number): void {
    if (this.#length + bytes > this.#bytes.length) this.#move(bytes);
  }

  /** Moves to a new slab or a larger buffer, with room for `bytes` more. */
  #move(bytes: number): void {
    const written = this.#bytes.subarray(this.#start, this.#length);
    const needed = written.length + bytes;
    if (needed <= SLAB_BYTES) {
      this.#slab = new Uint8Array(SLAB_BYTES);
      this.#slabAt = 0;
      this.#writeTo(this.#slab);
    } else {
      if (this.#large === null || this.#large.length < needed) {
        this.#large = new Uint8Array(Math.max(needed, 2 * written.length));
      }
      this.#writeTo(this.#large);
    }
    this.#bytes.set(written);
    this.#start = 0;
    this.#length = written.length;
  }

  #writeTo(bytes: Uint8Array<ArrayBuffer>): void {
    this.#bytes = bytes;
    this.#buffer = bytes.buffer;
    this.#view = new DataView(this.#buffer);
  }
}

/** A message has more fields than its reader accepts. */
export class TooManyFieldsError extends DecodeError {}

function varintBytes(value: number): number {
  let bytes = 1;
  for (let rest = value; rest >= 0x80; rest = Math.floor(rest / 0x80)) bytes++;
  return bytes;
}

/**
 * Reads one protobuf message. Every read is bounds-checked, and nothing is allocated by a length
 * that the input claims: bytes are views. Bad input throws `DecodeError`, and nothing else.
 *
 *   while (reader.next()) {
 *     switch (reader.field) {
 *       case 1:
 *         key = reader.bytes();
 *         break;
 *       default:
 *         reader.skip();
 *     }
 *   }
 *
 * A known field with a wire type other than its own is refused; of a field that stands twice the
 * last one counts.
 */
export class ProtoReader {
  readonly #bytes: Uint8Array;
  /** Kept, because asking the array for it costs as much as making a view. */
  #buffer: ArrayBufferLike | null = null;
  readonly #depthMax: number;
  #at = 0;
  /** Where the message being read ends. */
  #end: number;
  #depth = 0;
  #field = 0;
  #wire = 0;
  readonly #fieldsMax: number;
  #fieldsLeft: number;

  /**
   * @param depthMax maximum nesting depth, not counting the outermost message.
   * @param fieldsMax fields and packed items at all depths. Two bytes can stand for a large object,
   *   so the input's size alone does not bound the cost.
   */
  constructor(bytes: Uint8Array, depthMax: number, fieldsMax: number = FIELDS_MAX) {
    this.#fieldsMax = fieldsMax;
    this.#fieldsLeft = fieldsMax;
    this.#bytes = bytes;
    this.#end = bytes.length;
    this.#depthMax = depthMax;
  }

  /** Ignores the first `at` bytes of the input. Call it before the first `next`. */
  startingAt(at: number): this {
    this.#advance(at);
    return this;
  }

  /** Steps to the next field of this message; false at its end. */
  next(): boolean {
    if (this.#at === this.#end) return false;
    this.#countField();
    const tag = this.#varint();
    if (tag < 8 || tag > 0xffff_ffff) throw this.error(`bad tag ${tag}`);
    this.#field = tag >>> 3;
    this.#wire = tag & 7;
    return true;
  }

  /** The rest of `fieldsMax`. Negative once a `TooManyFieldsError` was thrown. */
  get fieldsLeft(): number {
    return this.#fieldsLeft;
  }

  /** Number of the field that `next` found. */
  get field(): number {
    return this.#field;
  }

  /** An integer in 0 … 2^53 − 1. */
  uint(): number {
    this.#expect(VARINT);
    return this.#varint();
  }

  /**
   * An integer in a field that older versions skip. It refuses only what `skip` refuses, so that
   * all versions accept the same messages. Another type counts as 0, and 2^53 − 1 is the most.
   */
  tolerantUint(): number {
    if (this.#wire === VARINT) return Math.min(Number(this.#varint64()), Number.MAX_SAFE_INTEGER);
    this.skip();
    return 0;
  }

  /** All 64 bits of a varint: uint64, and int64 in two's complement. */
  uint64(): bigint {
    this.#expect(VARINT);
    return this.#varint64();
  }

  /** The elements of a repeated integer field: one, or several in the packed form. */
  uint64s(): bigint[] {
    if (this.#wire === VARINT) return [this.#varint64()];
    const length = this.#length();
    this.#demand(length);
    const end = this.#at + length;
    const values: bigint[] = [];
    while (this.#at < end) {
      this.#countField();
      values.push(this.#varint64());
    }
    if (this.#at !== end) throw this.error('packed list ends within an integer');
    return values;
  }

  bool(): boolean {
    const value = this.uint();
    if (value > 1) throw this.error(`boolean is ${value}`);
    return value === 1;
  }

  fixed64(): bigint {
    this.#expect(FIXED64);
    const start = this.#advance(8);
    return new DataView(this.#bytes.buffer, this.#bytes.byteOffset + start, 8).getBigUint64(
      0,
      true,
    );
  }

  /**
   * Bytes as a view of the input; copy them if they must outlive it. The result is never a Buffer,
   * because a Buffer's `slice` does not copy.
   */
  bytes(): Uint8Array {
    const length = this.#length();
    const start = this.#advance(length);
    this.#buffer ??= this.#bytes.buffer;
    return new Uint8Array(this.#buffer, this.#bytes.byteOffset + start, length);
  }

  /** Text; refuses what is not UTF-8. */
  string(): string {
    const text = utf8String(this.bytes());
    if (text === null) throw this.error('not UTF-8');
    return text;
  }

  /** A message inside this message: `read` reads its fields until `next` says false. */
  message<T>(read: (reader: ProtoReader) => T): T {
    const length = this.#length();
    if (++this.#depth > this.#depthMax) throw this.error('messages nested too deep');
    const outerEnd = this.#end;
    this.#demand(length);
    this.#end = this.#at + length;
    const value = read(this);
    this.#end = outerEnd;
    this.#depth--;
    return value;
  }

  /** Skips a field that this version does not know. */
  skip(): void {
    switch (this.#wire) {
      case VARINT:
        this.#skipVarint();
        return;
      case FIXED64:
        this.#advance(8);
        return;
      case LENGTH:
        this.#advance(this.#varint());
        return;
      case FIXED32:
        this.#advance(4);
        return;
      default:
        throw this.error(`wire type ${this.#wire}`);
    }
  }

  /** An error with the current offset, for problems that only the caller can detect. */
  error(message: string): DecodeError {
    return new DecodeError(message, this.#at);
  }

  #countField(): void {
    if (--this.#fieldsLeft >= 0) return;
    throw new TooManyFieldsError(`message has more than ${this.#fieldsMax} fields`, this.#at);
  }

  #length(): number {
    this.#expect(LENGTH);
    return this.#varint();
  }

  #expect(wire: number): void {
    if (this.#wire !== wire) throw this.error(`field ${this.#field} has wire type ${this.#wire}`);
  }

  /** Accepts longer forms than the shortest, as every protobuf reader must, up to ten bytes. */
  #varint(): number {
    const first = this.#bytes[this.#at] as number;
    if (first < 0x80 && this.#at < this.#end) {
      this.#at++;
      return first;
    }
    let value = 0;
    let scale = 1;
    for (let i = 0; i < VARINT_BYTES_MAX; i++) {
      const byte = this.#bytes[this.#advance(1)] as number;
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) {
        if (!Number.isSafeInteger(value)) break;
        return value;
      }
      scale *= 0x80;
    }
    throw this.error('varint beyond 2^53 - 1');
  }

  /** Bits beyond the 64th are cut off, as every protobuf reader does it. */
  #varint64(): bigint {
    let low = 0;
    let lowBits = 0;
    for (; lowBits < 49; lowBits += 7) {
      const byte = this.#bytes[this.#advance(1)] as number;
      low += (byte & 0x7f) * 2 ** lowBits;
      if (byte < 0x80) return BigInt(low);
    }
    let value = BigInt(low);
    for (let shift = lowBits; shift < 7 * VARINT_BYTES_MAX; shift += 7) {
      const byte = this.#bytes[this.#advance(1)] as number;
      value |= BigInt(byte & 0x7f) << BigInt(shift);
      if (byte < 0x80) return BigInt.asUintN(64, value);
    }
    throw this.error('varint longer than 10 bytes');
  }

  /** A skipped varint may use all 64 bits. */
  #skipVarint(): void {
    for (let i = 0; i < VARINT_BYTES_MAX; i++) {
      if ((this.#bytes[this.#advance(1)] as number) < 0x80) return;
    }
    throw this.error('varint longer than 10 bytes');
  }

  #advance(length: number): number {
    this.#demand(length);
    const start = this.#at;
    this.#at = start + length;
    return start;
  }

  #demand(length: number): void {
    if (length > this.#end - this.#at) throw this.error(`message ends, ${length} bytes wanted`);
  }
}
