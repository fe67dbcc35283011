import { ByteReader, briefConcat, DecodeError, utf8Bytes } from '../../lib/index.ts';
import { type KeyRange, prefixRange, singleKey } from '../key-range.ts';
import type { ReadJobs } from './moves.ts';

/*
 * The ordinary keys of a queue that its moves write.
 *
 * The *journal* is one key. Each command that changes jobs writes it once, with their new statuses.
 * So a listener is a watch, and revisions and compaction keep their meaning for it.
 *
 *   journal   (change:u8 id:bytes status:bytes)*
 */

/** It lies where listeners have their right. An id spells `%` as `%25`, so none has this name. */
const JOURNAL = utf8Bytes('id/%journal');
const OWNER = utf8Bytes('control/queue');
const CHECKPOINTS = utf8Bytes('checkpoint/');

/**
 * A job is `removed` by a move, and has `expired` after its `keepMs`. The line `closed` has no id.
 * It says that the queue is empty, and will delete its journal.
 */
export const JOB_CHANGES = [
  'pending',
  'running',
  'done',
  'failed',
  'removed',
  'expired',
  'closed',
] as const;

export interface JournalLine {
  readonly change: (typeof JOB_CHANGES)[number];
  readonly id: Uint8Array;
  /** Empty for a job that has none yet, or is gone. */
  readonly status: Uint8Array;
}

export function journalKeyOf(root: Uint8Array): Uint8Array {
  return briefConcat(root, JOURNAL);
}

/** A queue has its jobs only while this key has the value that the state machine gave it. */
export function ownerKeyOf(root: Uint8Array): Uint8Array {
  return briefConcat(root, OWNER);
}

/** Null for any other key. Each put and each deletion asks, so most keys leave at their last byte. */
export function rootOfOwnerKey(key: Uint8Array): Uint8Array | null {
  const length = key.length - OWNER.length;
  if (length <= 0) return null;
  for (let at = OWNER.length - 1; at >= 0; at--) if (key[length + at] !== OWNER[at]) return null;
  return key.slice(0, length);
}

/** The keys that a reader must be allowed to read. The journal shows all statuses anyway. */
export function rangeOfReadJobs({ root, statusOnly }: ReadJobs): KeyRange {
  return statusOnly ? singleKey(journalKeyOf(root)) : prefixRange(root);
}

/** The prefix of the steps and events of all jobs. A job's id and a slash follow. */
export function checkpointsOf(root: Uint8Array): Uint8Array {
  return briefConcat(root, CHECKPOINTS);
}

/** The lines are views of the value. @throws DecodeError */
export function decodeJournal(value: Uint8Array): JournalLine[] {
  const lines: JournalLine[] = [];
  for (const reader = new ByteReader(value); reader.remaining > 0;) {
    const change = JOB_CHANGES[reader.u8()];
    if (change === undefined) throw new DecodeError('unknown change of a job', reader.offset);
    lines.push({ change, id: reader.bytes(), status: reader.bytes() });
  }
  return lines;
}
