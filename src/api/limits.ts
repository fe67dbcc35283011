/**
 * Bounds both sides know: the client checks before it takes a seq, the server before it proposes.
 */
export const API_LIMITS = {
  /** Key and value bytes of one command together (etcd: --max-request-bytes). */
  requestBytesMax: 1.5 * 1024 * 1024,
  /** Bytes of one key. etcd has no separate key limit. */
  keyBytesMax: 64 * 1024,
  /** The same below `LONG_KEYS_LEVEL`. Logs and statistics keep about this much of a key. */
  shortKeyBytesMax: 1536,
  /** Room for the framing around those bytes in one encoded command. */
  requestOverheadBytesMax: 64 * 1024,
  /** Compares, success and failure operations each, nested ones included (etcd: --max-txn-ops). */
  txnOperationsMax: 128,
  /** Nesting of transactions. */
  txnDepthMax: 8,
  /** Keys that one move takes. */
  moveKeysMax: 1_000,
  /** A move or a range page ends with the key that reaches this many key and value bytes. */
  pageBytes: 1024 * 1024,
  /** Longest time to live of a lease, milliseconds (etcd: 9,000,000,000 s). */
  leaseTtlMsMax: 9_000_000_000_000,
  /** Bytes of a session's name. */
  sessionNameBytesMax: 256,
  /** Bytes of an OpenSession nonce, exactly. */
  sessionNonceBytes: 16,
  /** Changes that one history query scans. A revision is never split. */
  changesPerPageMax: 1_000,
  /** Key and value bytes in one page of the history. A revision is never split. */
  changesPageBytesMax: 256 * 1024,
  /** Bytes of one answer with a page in it; a single change may exceed it. */
  changesAnswerBytesMax: 3 * 1024 * 1024,
  /** Longest time that a query for changes may wait for them, milliseconds. */
  changesWaitMsMax: 10_000,
  /** Bytes of one message on the Execute stream (many requests or answers, coalesced). */
  streamMessageBytesMax: 16 * 1024 * 1024,
  /** Requests in one message on the Execute stream. */
  streamMessageRequestsMax: 10_000,
  /**
   * Protobuf fields, at any depth, in the commands and queries of one such message. Its further
   * requests are OVERLOADED. A put has about 10 fields, and the largest transaction about 5,000.
   */
  streamMessageFieldsMax: 100_000,
  /** Peer URLs of one member, and bytes of each. Members have the same limits for client URLs. */
  memberUrlsMax: 16,
  memberUrlBytesMax: 512,
} as const;
