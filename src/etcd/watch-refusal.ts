import type { KvError } from '../api/index.ts';
import { GRPC_STATUS, type GrpcError } from '../grpc/index.ts';
import type { Draft } from '../lib/index.ts';
import { errorOf } from './errors.ts';
import type { WatchResponse } from './messages/watch.ts';

/** The id in answers that belong to no watcher. */
export const NO_WATCH_ID = -1;

/** The answer to a request for a watcher that is not created. The stream stays open. */
export function refusedWatcher(reason: string): Draft<WatchResponse> {
  return { watch_id: NO_WATCH_ID, created: true, canceled: true, cancel_reason: reason };
}

/** The refusal as the reason why a watcher ends; null: there is none. */
export function denialOf(refusal: KvError | null): string | null {
  return refusal === null ? null : reasonOf(errorOf(refusal));
}

/** In the words in which Go's gRPC prints an error. etcd's clients compare them. */
export function reasonOf({ code, message }: Pick<GrpcError, 'code' | 'message'>): string {
  return `rpc error: code = ${STATUS_NAMES[code] ?? 'Unknown'} desc = ${message}`;
}

const STATUS_NAMES: Readonly<Record<number, string>> = {
  [GRPC_STATUS.INVALID_ARGUMENT]: 'InvalidArgument',
  [GRPC_STATUS.PERMISSION_DENIED]: 'PermissionDenied',
  [GRPC_STATUS.UNAUTHENTICATED]: 'Unauthenticated',
};
