/**
 * etcd's API as JSON over HTTP, as in grpc-gateway: `POST /v3/kv/put {"key":"Zm9v",…}`. It uses the
 * same methods and message tables as gRPC, without code for individual messages.
 *
 *   routes.ts         maps paths to methods
 *   json-codec.ts     messages as JSON: base64, 64-bit integers as strings, defaults left out
 *   json-kinds.ts     JSON details that the tables lack: enum names, signed ids
 *   json-splitter.ts  splits a request body into JSON values
 *   gateway.ts        one request: checks, the method's kind, the answer or stream of answers
 *   gateway-call.ts   the method's view of the request
 *   refusal.ts        errors in grpc-gateway's format
 *   exchange.ts       a request and its answer in any HTTP version; the HTTP/1.1 adapter
 *   http2-exchange.ts the adapter for HTTP/2, which clients use on a TLS port
 *   websocket-*.ts    the WebSocket adapter: one JSON value per message
 */
export { type HttpExchange, type HttpHandlers, nodeExchange } from './exchange.ts';
export { createGateway, type Gateway } from './gateway.ts';
export { http2Exchange } from './http2-exchange.ts';
export { httpStatusOf } from './refusal.ts';
export { PREFIXES as GATEWAY_PREFIXES } from './routes.ts';
export { serveWebSocket, type UpgradeRequest } from './websocket-exchange.ts';
