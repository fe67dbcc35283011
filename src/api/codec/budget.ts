import { DecodeError, ProtoReader } from '../../lib/index.ts';
import { API_LIMITS } from '../limits.ts';
import { MESSAGE_DEPTH_MAX } from './writing.ts';

/*
 * Bounds on the work of decoding a request. The length of a message bounds it badly, because a
 * field takes only two bytes, and may be unknown or repeated.
 */

/** The fields that some readers may still read together. Negative once one has failed for it. */
export interface FieldBudget {
  left: number;
}

/** A reader that counts every field at every depth, also those that it skips. */
export class CountingReader extends ProtoReader {
  readonly #budget: FieldBudget;

  constructor(bytes: Uint8Array, budget: FieldBudget) {
    super(bytes, MESSAGE_DEPTH_MAX);
    this.#budget = budget;
  }

  override next(): boolean {
    if (!super.next()) return false;
    if (--this.#budget.left >= 0) return true;
    throw this.error(`message has more than ${API_LIMITS.streamMessageFieldsMax} fields`);
  }
}

/**
 * Returns a request that holds only names, URLs and numbers.
 * @throws DecodeError if it is too long for that.
 */
export function smallRequest(bytes: Uint8Array): Uint8Array {
  const max = API_LIMITS.smallRequestBytesMax;
  if (bytes.length <= max) return bytes;
  throw new DecodeError(`request has ${bytes.length} bytes and exceeds its limit`, max);
}
