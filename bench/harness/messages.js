/** The fields of etcd's messages that benchmarks use. No entry file of the build exports them. */
import { bool, bytes, int, list, MessageType, message, string } from './build.js';

const SPAN = { key: bytes(1), range_end: bytes(2) };
export const PUT_REQUEST = new MessageType('PutRequest', {
  key: bytes(1),
  value: bytes(2),
  prev_kv: bool(4),
});
export const RANGE_REQUEST = new MessageType('RangeRequest', {
  ...SPAN,
  limit: int(3),
  revision: int(4),
});
export const COMPACTION_REQUEST = new MessageType('CompactionRequest', {
  revision: int(1),
  physical: bool(2),
});
const STEP = new MessageType('RequestOp', { request_put: message(2, () => PUT_REQUEST) });
export const TXN_REQUEST = new MessageType('TxnRequest', { success: list(message(2, () => STEP)) });
const HEADER = new MessageType('ResponseHeader', { revision: int(3) });
const KEY_VALUE = new MessageType('KeyValue', {
  key: bytes(1),
  mod_revision: int(3),
  version: int(4),
  value: bytes(5),
});
export const RANGE_RESPONSE = new MessageType('RangeResponse', {
  header: message(1, () => HEADER),
  kvs: list(message(2, () => KEY_VALUE)),
  count: int(4),
});

const CREATE = new MessageType('WatchCreateRequest', { ...SPAN, start_revision: int(3) });
export const WATCH_REQUEST = new MessageType('WatchRequest', {
  create_request: message(1, () => CREATE),
});
const EVENT = new MessageType('Event', { kv: message(2, () => KEY_VALUE) });
export const WATCH_RESPONSE = new MessageType('WatchResponse', {
  created: bool(3),
  canceled: bool(4),
  cancel_reason: string(6),
  events: list(message(11, () => EVENT)),
});
