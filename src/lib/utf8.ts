/*
 * UTF-8 (RFC 3629) for code that is compiled without Node and DOM and so has no TextEncoder. Time
 * and memory are linear, because callers choose the length of names and texts.
 */

/** Code units that become one piece of a string. They are spread into arguments. */
const PIECE_UNITS_MAX = 4096;
/** Up to this length, ASCII is fastest when its characters are joined one by one. */
const SHORT_BYTES_MAX = 12;

/** Bytes of a string; a lone surrogate becomes U+FFFD, as TextEncoder does it. */
export function utf8Bytes(text: string): Uint8Array {
  const out = new Uint8Array(utf8Length(text));
  let at = 0;
  for (let i = 0; i < text.length; i++) {
    const point = wellFormed(text.codePointAt(i) as number);
    if (point < 0x80) {
      out[at++] = point;
      continue;
    }
    if (point < 0x800) out[at++] = 0xc0 | (point >> 6);
    else {
      if (point < 0x10000) out[at++] = 0xe0 | (point >> 12);
      else {
        out[at++] = 0xf0 | (point >> 18);
        out[at++] = continuation(point >> 12);
        i++;
      }
      out[at++] = continuation(point >> 6);
    }
    out[at++] = continuation(point);
  }
  return out;
}

function utf8Length(text: string): number {
  let length = text.length;
  for (let i = 0; i < text.length; i++) {
    const point = text.codePointAt(i) as number;
    if (point >= 0x80) length += point < 0x800 ? 1 : 2;
    if (point >= 0x10000) i++;
  }
  return length;
}

/** The string of well-formed UTF-8; null for anything else (overlong, surrogates, cut short). */
export function utf8String(bytes: Uint8Array): string | null {
  let text = '';
  let at = 0;
  if (bytes.length <= SHORT_BYTES_MAX) {
    for (; at < bytes.length && (bytes[at] as number) < 0x80; at++) {
      text += String.fromCharCode(bytes[at] as number);
    }
  }
  while (at < bytes.length) {
    const units: number[] = [];
    while (at < bytes.length && units.length < PIECE_UNITS_MAX) {
      const first = bytes[at] as number;
      if (first < 0x80) {
        units.push(first);
        at++;
        continue;
      }
      const length = sequenceLength(first);
      const point = length === null ? null : pointAt(bytes, at, length);
      if (length === null || point === null) return null;
      if (point < 0x10000) units.push(point);
      else units.push(0xd800 | ((point - 0x10000) >> 10), 0xdc00 | (point & 0x3ff));
      at += length;
    }
    text += String.fromCharCode(...units);
  }
  return text;
}

/** The code point of a sequence of 2 to 4 bytes; null if it is malformed. */
function pointAt(bytes: Uint8Array, at: number, length: number): number | null {
  if (at + length > bytes.length) return null;
  let point = (bytes[at] as number) & (0x7f >> length);
  for (let i = 1; i < length; i++) {
    const next = bytes[at + i] as number;
    if ((next & 0xc0) !== 0x80) return null;
    point = (point << 6) | (next & 0x3f);
  }
  const isOverlong = point < (POINT_MIN[length] as number);
  return isOverlong || point > 0x10ffff || isSurrogate(point) ? null : point;
}

/** Smallest code point that needs a sequence of this length; below it the sequence is overlong. */
const POINT_MIN = [0, 0, 0x80, 0x800, 0x10000];

function sequenceLength(first: number): number | null {
  if ((first & 0xe0) === 0xc0) return 2;
  if ((first & 0xf0) === 0xe0) return 3;
  if ((first & 0xf8) === 0xf0) return 4;
  return null;
}

function continuation(bits: number): number {
  return 0x80 | (bits & 0x3f);
}

function wellFormed(point: number): number {
  return isSurrogate(point) ? 0xfffd : point;
}

function isSurrogate(point: number): boolean {
  return point >= 0xd800 && point <= 0xdfff;
}
