import {
  bytes,
  DecodeError,
  EMPTY_BYTES,
  list,
  type MessageOf,
  MessageType,
  message,
  ProtoReader,
  ProtoWriter,
} from '../../lib/index.ts';
import { JOBS } from '../codec/queues.ts';
import { uint } from '../codec/tables.ts';
import { MESSAGE_DEPTH_MAX } from '../codec/writing.ts';
import type { LimitQueue, PauseQueue, RestoreJob } from './moves.ts';

/*
 * A copy that has only keys, such as an export or a file for etcd, *carries* each job in a key
 * below `control/carried/`. The keys sort in the order in which their moves must run.
 *
 *   value   "carried1" Jobs      the protobuf message, without a root
 */

const HEAD = Uint8Array.from('carried1', (letter) => letter.charCodeAt(0));
const TYPES: readonly string[] = ['restore', 'limit', 'pause'];

export type CarriedMove = RestoreJob | LimitQueue | PauseQueue;

export function encodeCarried(moves: readonly CarriedMove[]): Uint8Array {
  const writer = new ProtoWriter();
  JOBS.write(writer, { type: 'jobs', root: EMPTY_BYTES, moves });
  const body = writer.finish();
  const value = new Uint8Array(HEAD.length + body.length);
  value.set(HEAD);
  value.set(body, HEAD.length);
  return value;
}

/** The moves are views of the value. @throws DecodeError */
export function decodeCarried(value: Uint8Array): readonly CarriedMove[] {
  if (!HEAD.every((byte, at) => value[at] === byte)) throw new DecodeError('no carried job', 0);
  const { moves } = JOBS.read(new ProtoReader(value.subarray(HEAD.length), MESSAGE_DEPTH_MAX));
  if (moves.every(({ type }) => TYPES.includes(type))) return moves as CarriedMove[];
  throw new DecodeError('a carried job has another move', HEAD.length);
}

const CARRIED_KEY = new MessageType('CarriedKey', { key: bytes(1), value: bytes(2) });

/** A key that a copy adds. With an empty value, the copy leaves that key out. */
export type CarriedKey = MessageOf<typeof CARRIED_KEY>;

export const CARRIED_REQUEST = new MessageType('CarriedJobsRequest', { prefix: bytes(1) });

export const CARRIED_CHUNK = new MessageType('CarriedJobsChunk', {
  revision: uint(1),
  keys: list(message(2, () => CARRIED_KEY)),
});
