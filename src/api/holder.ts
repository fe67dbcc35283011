/*
 * The value of a key in the queue of a lock or a semaphore. It only informs people. No client reads
 * the value of another one, so clients that leave it empty share the same queue.
 */

/** A caller that holds or waits. */
interface HolderNote {
  readonly holder: string;
  /** Only in a semaphore. */
  readonly permits?: number;
}

const HOLDER_CHARACTERS_MAX = 200;

/** Empty if there is nothing to tell. A long name is cut. */
export function encodeHolder({ holder, permits }: HolderNote): string {
  if (holder === '' && permits === undefined) return '';
  return JSON.stringify({ holder: holder.slice(0, HOLDER_CHARACTERS_MAX), permits });
}

/** Null for any other value, such as that of a candidate in an election. */
export function decodeHolder(value: string): HolderNote | null {
  if (!value.startsWith('{"holder":"')) return null;
  try {
    const { holder, permits } = JSON.parse(value);
    if (typeof holder !== 'string') return null;
    return Number.isSafeInteger(permits) && permits > 0 ? { holder, permits } : { holder };
  } catch (error) {
    if (error instanceof SyntaxError) return null;
    throw error;
  }
}
