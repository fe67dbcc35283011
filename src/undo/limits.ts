export const UNDO_LIMITS = {
  /** Writes in one transaction. Members take this many by default. */
  batchKeysMax: 128,
  /** Bytes in one transaction. A larger write is sent alone. */
  batchBytesMax: 1024 * 1024,
  /** Keys in one read inside a member, which does nothing else meanwhile. */
  pageKeysMax: 128,
} as const;
