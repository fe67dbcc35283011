/*
 * CRC-32C (Castagnoli; RFC 3720, appendix B.4), as used by etcd's hashes. Node has only plain
 * CRC-32. Each step handles eight bytes ("slicing by 8", Kounavis and Berry 2008).
 */

const POLYNOMIAL = 0x82f6_3b78;
const SLICES = 8;

/** `TABLES[256 n + byte]`: what a byte does to the sum when n more bytes follow it. */
const TABLES = tables();

/** Extends the checksum `sum` with `bytes`. Empty input has checksum 0. 0 ≤ sum < 2^32. */
export function crc32c(bytes: Uint8Array, sum = 0): number {
  let crc = ~sum;
  let at = 0;
  const { length } = bytes;
  const words = new DataView(bytes.buffer, bytes.byteOffset, length);
  const table = TABLES;
  for (; at + SLICES <= length; at += SLICES) {
    const low = crc ^ words.getInt32(at, true);
    const high = words.getInt32(at + 4, true);
    crc =
      (table[0x700 | (low & 0xff)] as number) ^
      (table[0x600 | ((low >>> 8) & 0xff)] as number) ^
      (table[0x500 | ((low >>> 16) & 0xff)] as number) ^
      (table[0x400 | (low >>> 24)] as number) ^
      (table[0x300 | (high & 0xff)] as number) ^
      (table[0x200 | ((high >>> 8) & 0xff)] as number) ^
      (table[0x100 | ((high >>> 16) & 0xff)] as number) ^
      (table[high >>> 24] as number);
  }
  for (; at < length; at++) {
    crc = (crc >>> 8) ^ (table[(crc ^ (bytes[at] as number)) & 0xff] as number);
  }
  return ~crc >>> 0;
}

function tables(): Int32Array {
  const filled = new Int32Array(256 * SLICES);
  for (let byte = 0; byte < 256; byte++) {
    let crc = byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ ((crc & 1) === 0 ? 0 : POLYNOMIAL);
    filled[byte] = crc;
  }
  for (let i = 256; i < filled.length; i++) {
    const before = filled[i - 256] as number;
    filled[i] = (before >>> 8) ^ (filled[before & 0xff] as number);
  }
  return filled;
}

/**
 * The checksum of two concatenated byte strings, computed from their checksums. The first is
 * shifted by the length of the second (Adler's `crc32_combine`, with this polynomial).
 */
export function joinedCrc32c(first: number, second: number, secondBytes: number): number {
  let moved = first;
  // Multiply by the powers x^8, x^16, x^32, … that make up the length.
  let power = 0x0080_0000;
  for (let rest = secondBytes; rest > 0; rest = Math.floor(rest / 2)) {
    if (rest % 2 === 1) moved = product(moved, power);
    power = product(power, power);
  }
  return (moved ^ second) >>> 0;
}

/** Multiplies two polynomials modulo the CRC polynomial. The highest bit stands for x^0. */
function product(a: number, b: number): number {
  let sum = 0;
  let factor = b;
  for (let bit = 31; bit >= 0; bit--) {
    if (((a >>> bit) & 1) === 1) sum ^= factor;
    factor = (factor >>> 1) ^ ((factor & 1) === 0 ? 0 : POLYNOMIAL);
  }
  return sum;
}
