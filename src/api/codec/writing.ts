import { type ProtoReader, ProtoWriter } from '../../lib/index.ts';
import { isSingleKey, type KeyRange, rangeEndOf } from '../key-range.ts';
import { API_LIMITS } from '../limits.ts';

/** A Txn stands in a TxnOperation, which stands in a Txn, …; the rest of any message is flatter. */
export const MESSAGE_DEPTH_MAX = 2 * API_LIMITS.txnDepthMax + 4;

/** One for all messages: encoding is synchronous and never nested. */
const WRITER = new ProtoWriter();

/** The bytes of the message whose fields `write` writes. */
export function writeMessage(write: (writer: ProtoWriter) => void): Uint8Array {
  WRITER.clear();
  write(WRITER);
  return WRITER.finish();
}

/** A message without fields of ours. */
export function readNothing(reader: ProtoReader): void {
  while (reader.next()) reader.skip();
}

const ONE_BYTE = Uint8Array.of(1);

/**
 * Fields 1 and 2 of every message that has a range: etcd's `key` and `range_end`. That pair has no
 * way to say "below the empty key" or "below a zero byte", which hold no key: its `range_end` would
 * mean one key, or every key from there on. Such a range travels as another empty one.
 */
export function writeKeyRange(writer: ProtoWriter, range: KeyRange): void {
  const { to } = range;
  const special = to !== null && (to.length === 0 || (to.length === 1 && to[0] === 0));
  if (special && !isSingleKey(range)) {
    writer.bytes(1, ONE_BYTE);
    writer.bytes(2, ONE_BYTE);
    return;
  }
  writer.bytes(1, range.from);
  writer.bytes(2, rangeEndOf(range));
}
