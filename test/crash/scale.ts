/** A full run tries every state after every crash, and as thoroughly after recoveries. */
export const FULL_TIMEOUT_MS = 60 * 60_000;
