import type {
  GrpcBidiMethod,
  GrpcCall,
  GrpcServerStreamHandlers,
  GrpcServerStreamMethod,
  GrpcStream,
  GrpcStreamHandlers,
} from '../../grpc/index.ts';
import { GrpcError } from '../../grpc/index.ts';

/*
 * Streams whose method is chosen late, because identifying the caller takes a moment. The client's
 * messages are buffered until then. The stream is paused, so they fill one window at most.
 */

/** Keeps the events of a stream until its handlers are known. */
class Waiting<Handlers extends { onClosed(): void; onStopping(): void }> {
  #handlers: Handlers | null = null;
  #events: ((handlers: Handlers) => void)[] = [];
  #isClosed = false;

  /** Delivers the event now, or as soon as the stream has handlers. */
  tell(event: (handlers: Handlers) => void): void {
    if (this.#handlers === null) this.#events.push(event);
    else event(this.#handlers);
  }

  close(): void {
    this.#isClosed = true;
    this.#handlers?.onClosed();
  }

  /** `open` is not called for a stream that is over. */
  serve(open: () => Handlers): void {
    if (this.#isClosed) return;
    const handlers = open();
    this.#handlers = handlers;
    for (const event of this.#events.splice(0)) event(handlers);
  }
}

export function laterBidi(
  found: Promise<GrpcBidiMethod>,
  call: GrpcCall,
  stream: GrpcStream,
): GrpcStreamHandlers {
  const waiting = new Waiting<GrpcStreamHandlers>();
  stream.pause();
  found
    .then((method) => {
      waiting.serve(() => method.open(call, stream));
      stream.resume();
    })
    .catch((error: unknown) => stream.end(asGrpcError(error)));
  return {
    onMessage(message) {
      const kept = message.slice();
      waiting.tell((handlers) => handlers.onMessage(kept));
    },
    onEnd: () => waiting.tell((handlers) => handlers.onEnd()),
    onDrain: () => waiting.tell((handlers) => handlers.onDrain?.()),
    onClosed: () => waiting.close(),
    onStopping: () => waiting.tell((handlers) => handlers.onStopping()),
  };
}

export function laterServerStream(
  found: Promise<GrpcServerStreamMethod>,
  { request, call, stream }: { request: Uint8Array; call: GrpcCall; stream: GrpcStream },
): GrpcServerStreamHandlers {
  const waiting = new Waiting<GrpcServerStreamHandlers>();
  found
    .then((method) => waiting.serve(() => method.open(request, call, stream)))
    .catch((error: unknown) => stream.end(asGrpcError(error)));
  return {
    onDrain: () => waiting.tell((handlers) => handlers.onDrain?.()),
    onClosed: () => waiting.close(),
    onStopping: () => waiting.tell((handlers) => handlers.onStopping()),
  };
}

/** Any other error is a bug, and the client gets no details. */
function asGrpcError(error: unknown): GrpcError {
  return error instanceof GrpcError
    ? error
    : new GrpcError('INTERNAL', 'internal error', { cause: error });
}
