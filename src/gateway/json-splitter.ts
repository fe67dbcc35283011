import { JsonError } from './json-codec.ts';

const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const OPEN = [0x7b, 0x5b];
const CLOSE = [0x7d, 0x5d];

/** Splits a byte stream into JSON objects by matching brackets. The parser validates them. */
export class JsonSplitter {
  readonly #bytesMax: number;
  #parts: Uint8Array[] = [];
  #bytes = 0;
  #depth = 0;
  #isInString = false;
  #isEscaped = false;

  /** @param bytesMax the size limit of one object. */
  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /**
   * Returns the objects that these bytes complete.
   * @throws JsonError if an object is too large or the input is not an object.
   */
  push(bytes: Uint8Array): string[] {
    const texts: string[] = [];
    let start = 0;
    for (let at = 0; at < bytes.length; at++) {
      if (!this.#endsWith(bytes[at] as number)) continue;
      this.#keep(bytes.subarray(start, at + 1));
      texts.push(this.#take());
      start = at + 1;
    }
    this.#keep(bytes.subarray(start));
    return texts;
  }

  /** The remaining input: whitespace or an incomplete object. */
  rest(): string {
    return this.#take().trim();
  }

  #endsWith(byte: number): boolean {
    if (this.#isInString) {
      if (this.#isEscaped) this.#isEscaped = false;
      else if (byte === BACKSLASH) this.#isEscaped = true;
      else if (byte === QUOTE) this.#isInString = false;
      return false;
    }
    if (byte === QUOTE) this.#isInString = true;
    else if (OPEN.includes(byte)) this.#depth++;
    else if (CLOSE.includes(byte)) return --this.#depth <= 0;
    return false;
  }

  #keep(bytes: Uint8Array): void {
    if (bytes.length === 0) return;
    this.#bytes += bytes.length;
    if (this.#bytes > this.#bytesMax)
      throw new JsonError(`the request is too large: at most ${this.#bytesMax} bytes fit`);
    this.#parts.push(bytes);
  }

  #take(): string {
    const text = Buffer.concat(this.#parts).toString('utf8');
    this.#parts = [];
    this.#bytes = 0;
    this.#depth = 0;
    return text;
  }
}
