import { bytes, MessageType } from '../../lib/index.ts';
import { flag, uint } from './tables.ts';

/** Asks a member for its whole state. */
export interface SnapshotRequest {
  /** If true, the member asks no quorum, so its state may lack acknowledged writes. */
  readonly local: boolean;
}

/** A piece of the stream that docs/internals/SNAPSHOT.md describes. */
export interface SnapshotChunk {
  /** A view of the decoded message. */
  readonly data: Uint8Array;
  /** Bytes of the whole stream, roughly: for a progress bar. */
  readonly estimatedBytes: number;
}

const REQUEST = new MessageType('SnapshotRequest', { local: flag(1) });
const CHUNK = new MessageType('SnapshotChunk', { data: bytes(1), estimatedBytes: uint(2) });

export function encodeSnapshotRequest(request: SnapshotRequest): Uint8Array {
  return REQUEST.encode(request);
}

/** @throws DecodeError */
export function decodeSnapshotRequest(input: Uint8Array): SnapshotRequest {
  return REQUEST.decode(input);
}

export function encodeSnapshotChunk(chunk: SnapshotChunk): Uint8Array {
  return CHUNK.encode(chunk);
}

/** @throws DecodeError */
export function decodeSnapshotChunk(input: Uint8Array): SnapshotChunk {
  return CHUNK.decode(input);
}
