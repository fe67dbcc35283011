import type { IncomingMessage, ServerResponse } from 'node:http';
import { commonNameOf, type GrpcConnection } from '../grpc/index.ts';

/** Event handlers of an exchange. */
export interface HttpHandlers {
  /** Bytes of the body. */
  onData(bytes: Uint8Array): void;
  /** The body is complete. */
  onEnd(): void;
  /** The connection has accepted all written bytes. */
  onDrain(): void;
  /** The server is being closed: finish soon. */
  onStopping?(): void;
  /** The answer is complete or the client is gone. Always the last event. */
  onClosed(): void;
}

/** A request over HTTP and its answer. */
export interface HttpExchange {
  readonly method: string;
  readonly url: string;
  /** Without the query. */
  readonly path: string;
  /** The other side's address, for log lines. */
  readonly remote: string;
  readonly connection: GrpcConnection;
  /** Common name of the verified client certificate; null: none was shown. */
  readonly commonName: string | null;
  /** A header of the request, by its name in lower case; null when absent. */
  header(name: string): string | null;
  /** Sets the handlers. Call it once, in the turn in which the request arrived. */
  listen(handlers: HttpHandlers): void;
  /** Called for single-request methods. If the transport cannot end a body, one message does. */
  expectOneMessage?(): void;
  respond(status: number, headers: Readonly<Record<string, string>>): void;
  /** Writes one HTTP/1.1 chunk, which clients read as one message. The bytes must not change. */
  write(bytes: Uint8Array): void;
  end(): void;
  /** Bytes written but not yet accepted by the connection. */
  readonly bufferedBytes: number;
  pause(): void;
  resume(): void;
  /** Aborts the exchange immediately. */
  destroy(): void;
}

/** A request of `node:http`. `stopping`: aborted when the server is to be closed. */
export function nodeExchange(
  request: IncomingMessage,
  response: ServerResponse,
  stopping?: AbortSignal,
): HttpExchange {
  const url = request.url ?? '';
  const query = url.indexOf('?');
  return {
    method: request.method ?? '',
    url,
    path: query === -1 ? url : url.slice(0, query),
    remote: request.socket.remoteAddress ?? '',
    connection: request.socket,
    commonName: commonNameOf(request.socket),
    header(name) {
      const value = request.headers[name];
      if (value === undefined) return null;
      return typeof value === 'string' ? value : (value[0] ?? null);
    },
    listen(handlers) {
      request.on('data', (bytes: Uint8Array) => handlers.onData(bytes));
      request.on('end', () => handlers.onEnd());
      // Every connection error leads to `close`. An answer may be written before that.
      request.on('error', () => response.destroy());
      response.on('error', () => response.destroy());
      response.on('drain', () => handlers.onDrain());
      const onStopping = (): void => handlers.onStopping?.();
      stopping?.addEventListener('abort', onStopping);
      response.on('close', () => {
        stopping?.removeEventListener('abort', onStopping);
        handlers.onClosed();
      });
    },
    respond: (status, headers) => void response.writeHead(status, headers),
    write: (bytes) => void response.write(bytes),
    end: () => void response.end(),
    get bufferedBytes() {
      return response.writableLength;
    },
    pause: () => void request.pause(),
    resume: () => void request.resume(),
    destroy: () => void response.destroy(),
  };
}
