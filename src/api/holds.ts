/* Terms that members and clients share about held history (decision 0024). */

/** Revisions, lengths and checksums in a key's two rows. */
const KEY_OVERHEAD_BYTES = 32;

/** The least space that a live key takes in the state. The index repeats its name. */
export function storedBytesOf(key: Uint8Array, valueBytes: number): number {
  return 2 * key.length + valueBytes + KEY_OVERHEAD_BYTES;
}
