import { type GrpcCall, GrpcError, type GrpcUnaryMethod } from '../grpc/index.ts';
import type { Draft, MessageType } from '../lib/index.ts';
import { type EtcdContext, unary } from './context.ts';

/**
 * A method of locks or elections. etcd serves them through a client of its own, and what that is
 * refused with is passed on by its text: the status is UNKNOWN, whatever it was.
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
