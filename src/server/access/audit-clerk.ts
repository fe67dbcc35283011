import {
  decodeAnswer,
  decodeCommand,
  decodeExecuteReply,
  decodeExecuteRequests,
  ERRORS,
  type ExecuteRequest,
  type KeyRange,
  movedRange,
  type Operation,
  type Query,
  rangeEndOf,
  type Txn,
} from '../../api/index.ts';
import { GRPC_STATUS } from '../../grpc/index.ts';
import { DecodeError } from '../../lib/index.ts';
import { joined, rangeText, textOf } from './audit-target.ts';

/** The streaming method that carries all commands of a clerk. */
export const EXECUTE = '/quorate.v1.Clerk/Execute';

/** The kind of a command or query, and its target. */
interface Deed {
  readonly target: string;
  /** The equivalent method of etcd's API, whose audit level applies. */
  readonly sortedAs: string;
}

/** Called when a request is answered. `status` is a gRPC status code, 0 for OK. */
export type OnDeed = (deed: Deed, status: number) => void;

/** Errors are shorter than this, so longer answers need not be decoded. */
const ERROR_BYTES_MAX = 4 * 1024;

/** Tracks the requests and answers of one stream. */
export class ClerkDeeds {
  readonly #onDeed: OnDeed;
  /** Not answered yet, by request. The member bounds how many there are. */
  readonly #waiting = new Map<number, Deed>();

  constructor(onDeed: OnDeed) {
    this.#onDeed = onDeed;
  }

  /** A message of the client. */
  asked(message: Uint8Array): void {
    const requests = decoded(() => decodeExecuteRequests(message)) ?? [];
    for (const { id, body } of requests) {
      const deed = decoded(() => deedOf(body));
      if (deed !== null) this.#waiting.set(id, deed);
    }
  }

  /** The client is gone. The outcome of its pending requests is unknown. */
  ended(): void {
    for (const deed of this.#waiting.values()) this.#onDeed(deed, GRPC_STATUS.UNKNOWN);
    this.forget();
  }

  /** Drops the pending requests, which will not be executed. */
  forget(): void {
    this.#waiting.clear();
  }

  /** A message to the client. */
  answered(message: Uint8Array): void {
    if (this.#waiting.size === 0) return;
    const reply = decodeExecuteReply(message);
    if (reply.type !== 'replies') return;
    for (const { id, answer } of reply.replies) {
      const deed = this.#waiting.get(id);
      if (deed === undefined) continue;
      this.#waiting.delete(id);
      this.#onDeed(deed, statusOf(answer));
    }
  }
}

/** Null for a malformed message. The member reports that error itself. */
function decoded<T>(read: () => T): T | null {
  try {
    return read();
  } catch (error) {
    if (error instanceof DecodeError) return null;
    throw error;
  }
}

function statusOf(bytes: Uint8Array): number {
  if (bytes.length > ERROR_BYTES_MAX) return 0;
  const answer = decodeAnswer(bytes);
  return answer.type === 'error' ? ERRORS[answer.code].grpcStatus : 0;
}

function deedOf(body: ExecuteRequest['body']): Deed | null {
  if (body.type === 'withdrawal') return null;
  if (body.type === 'query') return queryDeed(body.query.query);
  const command = decodeCommand(body.command);
  return command.type === 'operation' ? operationDeed(command.operation) : null;
}

function operationDeed(operation: Operation): Deed | null {
  const { type } = operation;
  switch (type) {
    case 'put':
    case 'append':
      return { target: `${type} ${textOf(operation.key)}`, sortedAs: '/etcdserverpb.KV/Put' };
    case 'delete':
      return {
        target: `${type} ${textOfRange(operation.range)}`,
        sortedAs: '/etcdserverpb.KV/DeleteRange',
      };
    case 'txn':
      return { target: `${type} ${keysOf(operation)}`, sortedAs: '/etcdserverpb.KV/Txn' };
    case 'compact':
      return {
        target: `${type} revision ${operation.revision}`,
        sortedAs: '/etcdserverpb.KV/Compact',
      };
    case 'leaseGrant':
    case 'leaseRevoke':
      return { target: type, sortedAs: '/etcdserverpb.Lease/LeaseGrant' };
    case 'leaseKeepAlive':
      return { target: type, sortedAs: '/etcdserverpb.Lease/LeaseKeepAlive' };
    case 'skip':
      return null;
    default:
      return operation satisfies never;
  }
}

function queryDeed(query: Query['query']): Deed {
  const { type } = query;
  const about =
    type === 'range' || type === 'changes'
      ? ` ${textOfRange(query.range)}`
      : type === 'txn'
        ? ` ${keysOf(query)}`
        : '';
  return { target: `${type}${about}`, sortedAs: '/etcdserverpb.KV/Range' };
}

function keysOf(txn: Txn): string {
  return joined(partsOf(txn));
}

function partsOf({ success, failure }: Txn): string[] {
  return [...success, ...failure].flatMap((step) => {
    if (step.type === 'txn') return partsOf(step);
    if (step.type === 'move') return [step.range, movedRange(step)].map(textOfRange);
    return 'range' in step ? [textOfRange(step.range)] : [textOf(step.key)];
  });
}

function textOfRange(range: KeyRange): string {
  return rangeText(range.from, rangeEndOf(range));
}
