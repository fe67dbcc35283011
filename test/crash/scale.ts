/**
 * A full run tries every state after every crash, and as thoroughly after recoveries. That takes
 * almost an hour on a slow processor.
 */
export const FULL_TIMEOUT_MS = 2 * 60 * 60_000;
