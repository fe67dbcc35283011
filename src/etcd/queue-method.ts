import { type GrpcCall, GrpcError, type GrpcUnaryMethod } from '../grpc/index.ts';
import type { Draft, MessageType } from '../lib/index.ts';
import { type EtcdContext, unary } from './context.ts';

/**
 * A lock or election method. etcd serves these through an internal client and forwards only the
 * text of its errors. So their status is always UNKNOWN.
 */
export function queueMethod<Request, Response>(
  context: EtcdContext,
  types: { readonly request: MessageType<Request>; readonly response: MessageType<Response> },
  handle: (request: Request, call: GrpcCall) => Promise<Draft<Response>>,
): GrpcUnaryMethod {
  return unary(context, types, async (request, call) => {
    try {
      return await handle(request, call);
    } catch (cause) {
      throw cause instanceof GrpcError ? asQueueError(cause) : cause;
    }
  });
}

export function asQueueError(cause: GrpcError): GrpcError {
  const { message, trailers, isUnprocessed } = cause;
  return new GrpcError('UNKNOWN', message, { trailers, cause, isUnprocessed });
}
