/**
 * A small gRPC server that knows no service. It takes methods as functions on bytes, and sockets
 * that are already accepted. It has its own HTTP/2, which answers a call in one or two microseconds
 * where node:http2 needs fifty.
 *
 *   call.ts      one call: headers, deadline, messages, compression, status
 *   tally.ts     call statistics for metrics
 *   http2/       frames, streams, flow control, GOAWAY (RFC 9113), and every limit on a client
 *   hpack/       header compression (RFC 7541)
 *
 * A faulty or hostile client loses its own connection and harms nothing else. See docs/HTTP2.md.
 */

export { parseTimeoutMs } from './headers.ts';
export { headerList } from './hpack/index.ts';
export { commonNameOf, type Http2Stream } from './http2/index.ts';
export { GRPC_LIMITS, type GrpcLimits } from './limits.ts';
export type {
  GrpcBidiMethod,
  GrpcCall,
  GrpcConnection,
  GrpcMethod,
  GrpcReply,
  GrpcServerStreamHandlers,
  GrpcServerStreamMethod,
  GrpcStream,
  GrpcStreamHandlers,
  GrpcUnaryMethod,
  MessageSource,
} from './method.ts';
export { replyWith, unaryMethod } from './method-adapters.ts';
export { createGrpcServer, type GrpcServer } from './server.ts';
export { GRPC_STATUS, GrpcError, type GrpcStatus } from './status.ts';
export { HANDLING_SECONDS, type MethodTally } from './tally.ts';
