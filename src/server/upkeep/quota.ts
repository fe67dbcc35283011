import { type Command, decodeCommand, mayAdd, mayChange } from '../../api/index.ts';
import type { Log } from '../../io/index.ts';
import { DecodeError } from '../../lib/index.ts';

/** The state is full at this share of the quota. */
const FULL_SHARE = 1;
/** The state has room again below this share. The margin prevents flapping. */
const ROOM_SHARE = 0.95;
const WARN_SHARE = 0.8;

export interface QuotaParts {
  /** Bytes that the state may take; 0: no bound. etcd: --quota-backend-bytes. */
  readonly quotaBytes: number;
  /** Bytes that it takes now, with those that wait for a flush. Asked whenever it has changed. */
  readonly usedBytes: () => number;
  readonly log: Log;
}

/**
 * Keeps a growing state from filling the disk. At the quota, commands that may add data are refused
 * before they enter the log. Reads, deletes and compaction continue, and writes resume when there
 * is room. This is etcd's NOSPACE alarm, but it clears itself.
 */
export class Quota {
  readonly #parts: QuotaParts;
  #level: 'room' | 'warned' | 'full' = 'room';

  constructor(parts: QuotaParts) {
    this.#parts = parts;
    this.look();
  }

  get isFull(): boolean {
    return this.#level === 'full';
  }

  get isNearlyReached(): boolean {
    return this.#level !== 'room';
  }

  /** Checks the usage. Call it after each change. */
  look(): void {
    const { quotaBytes, usedBytes, log } = this.#parts;
    if (quotaBytes === 0) return;
    const bytes = usedBytes();
    const share = bytes / quotaBytes;
    const fields = { usedBytes: bytes, quotaBytes };
    if (share >= FULL_SHARE) {
      if (this.#level !== 'full') log.error('the quota is reached: new data is refused', fields);
      this.#level = 'full';
    } else if (share >= WARN_SHARE) {
      if (this.#level === 'full' && share >= ROOM_SHARE) return;
      if (this.#level !== 'warned') log.warn('the state is near its quota: compact it', fields);
      this.#level = 'warned';
    } else {
      if (this.#level === 'full') log.info('there is space again', fields);
      this.#level = 'room';
    }
  }

  /** True when the encoded command has to be refused now. */
  refuses(command: Uint8Array): boolean {
    return this.isFull && mayAddData(command);
  }
}

/**
 * Whether the encoded command may add keys, values or leases. Opening a session does not count,
 * because a new clerk needs one to delete or compact. Sessions have their own limit, and expire.
 */
export function mayAddData(bytes: Uint8Array): boolean {
  const command = decoded(bytes);
  return command?.type === 'operation' && mayAdd(command.operation);
}

/** Whether it may change keys or leases; one that keeps a lease alive does not. */
export function mayChangeData(bytes: Uint8Array): boolean {
  const command = decoded(bytes);
  return command?.type === 'operation' && mayChange(command.operation);
}

/** Null for a malformed command. The state machine answers it and changes nothing. */
export function decoded(bytes: Uint8Array): Command | null {
  try {
    return decodeCommand(bytes);
  } catch (error) {
    if (error instanceof DecodeError) return null;
    throw error;
  }
}
