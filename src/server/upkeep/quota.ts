import {
  type Command,
  decodeCommand,
  decodeCommandInSteps,
  decodeRaisedCommand,
  isRaisedCommand,
  mayAdd,
  mayChange,
  type RaisedCommand,
} from '../../api/index.ts';
import type { Log } from '../../io/index.ts';
import { atOnce, DecodeError, nullOn } from '../../lib/index.ts';

/** The state is full at this share of the quota. */
const FULL_SHARE = 1;
/** The state has room again below this share. The margin prevents flapping. */
export const ROOM_SHARE = 0.95;
/** The state is near its quota from this share on. */
export const NEAR_SHARE = 0.8;
/** Room beyond the quota for the commands that empty a full state. */
const RESERVE = { share: 0.1, bytesMin: 2 * 1024 * 1024 } as const;

export interface QuotaParts {
  /** Bytes that the state may take; 0: no bound. etcd: --quota-backend-bytes. */
  readonly quotaBytes: number;
  /** Bytes that it takes now, with those that wait for a flush. Asked whenever it has changed. */
  readonly usedBytes: () => number;
  readonly log: Log;
  /** True while compaction may still make room. Absent if history is never compacted early. */
  readonly isFreeing?: () => boolean;
  /** True for a command that may use the reserve. Default: none may. */
  readonly helpsToEmpty?: (command: Command) => boolean;
}

/**
 * Keeps a growing state from filling the disk. At the quota, commands that may add data are refused
 * before they enter the log. Reads, deletes and compaction continue, and writes resume when there
 * is room. This is etcd's NOSPACE alarm, but it clears itself.
 */
export class Quota {
  readonly #parts: QuotaParts;
  /** `freeing`: the quota is reached, but writes only wait. */
  #level: 'room' | 'near' | 'freeing' | 'full' = 'room';
  /** The reserve begins at the size of the last verdict, because writes may overshoot the quota. */
  #reserveEndBytes = 0;

  constructor(parts: QuotaParts) {
    this.#parts = parts;
    this.look();
  }

  /** True from the quota on, until there is room again. */
  get isFull(): boolean {
    return this.#level === 'freeing' || this.#level === 'full';
  }

  /** True if it is full, and compaction does not help. */
  get isExhausted(): boolean {
    return this.#level === 'full';
  }

  /** True if history is never compacted early, so that it may be what fills the quota. */
  get keepsHistory(): boolean {
    return this.#parts.isFreeing === undefined;
  }

  get isNearlyReached(): boolean {
    return this.#level !== 'room';
  }

  /** Checks the usage. Call it after each change. */
  look(): void {
    const { quotaBytes, usedBytes, log, isFreeing } = this.#parts;
    if (quotaBytes === 0) return;
    const bytes = usedBytes();
    const share = bytes / quotaBytes;
    const fields = { usedBytes: bytes, quotaBytes };
    const was = this.#level;
    if (share >= (this.isFull ? ROOM_SHARE : FULL_SHARE)) {
      if (was === 'full') return;
      this.#level = isFreeing?.() === true ? 'freeing' : 'full';
      if (this.#level === was) return;
      const reserveBytes = Math.max(RESERVE.share * quotaBytes, RESERVE.bytesMin);
      this.#reserveEndBytes = Math.max(bytes, quotaBytes) + reserveBytes;
      if (this.isExhausted) log.error('the quota is reached: new data is refused', fields);
      return;
    }
    this.#level = share >= NEAR_SHARE ? 'near' : 'room';
    if (was === 'full') log.info('there is space again', fields);
    else if (was === 'room' && this.#level === 'near' && this.keepsHistory) {
      log.warn('the state is near its quota: compact it', fields);
    }
  }

  /** True when the encoded command has to be refused now. */
  refuses(command: Uint8Array): boolean {
    return this.isFull && needsQuota(command) && !this.spares(command);
  }

  /** True if the encoded command may use the reserve now. */
  spares(bytes: Uint8Array): boolean {
    const { usedBytes, helpsToEmpty } = this.#parts;
    if (!this.isFull || usedBytes() >= this.#reserveEndBytes) return false;
    const command = decoded(bytes);
    return command !== null && helpsToEmpty?.(command) === true;
  }
}

/**
 * Whether the encoded command may add keys, values or leases. Opening a session does not count,
 * because a new clerk needs one to delete or compact. Sessions have their own limit, and expire.
 */
export function mayAddData(bytes: Uint8Array): boolean {
  const raised = raisedOf(bytes);
  if (raised?.type === 'part') return raised.mayAdd;
  const command = decoded(bytes);
  return command?.type === 'operation' && mayAdd(command.operation);
}

/** Only the first part of a staged command counts. Otherwise its own parts could block it. */
export function needsQuota(bytes: Uint8Array): boolean {
  const raised = raisedOf(bytes);
  return (raised?.type !== 'part' || raised.offset === 0) && mayAddData(bytes);
}

/** Whether it may change keys or leases; one that keeps a lease alive does not. */
export function mayChangeData(bytes: Uint8Array): boolean {
  const raised = raisedOf(bytes);
  if (raised !== null && raised.type !== 'whole') return true;
  const command = decoded(bytes);
  return command?.type === 'operation' && mayChange(command.operation);
}

function raisedOf(bytes: Uint8Array): RaisedCommand | null {
  return isRaisedCommand(bytes) ? nullOn(DecodeError, () => decodeRaisedCommand(bytes)) : null;
}

/** Null for a staged command, and for a malformed one, which changes nothing. */
export function decoded(bytes: Uint8Array): Command | null {
  try {
    if (!isRaisedCommand(bytes)) return decodeCommand(bytes);
    const raised = decodeRaisedCommand(bytes);
    return raised.type === 'whole'
      ? atOnce(decodeCommandInSteps(raised.command, raised.limits))
      : null;
  } catch (error) {
    if (error instanceof DecodeError) return null;
    throw error;
  }
}
