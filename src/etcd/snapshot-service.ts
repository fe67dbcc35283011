import { createHash } from 'node:crypto';
import { SNAPSHOT_RESPONSE } from '../api/etcd/cluster.ts';
import { EMPTY_REQUEST } from '../api/etcd/common.ts';
import { type GrpcCall, GrpcError, type GrpcStream, type StreamEvents } from '../grpc/index.ts';
import type { Clock, Timer } from '../io/index.ts';
import { type Deferred, deferred } from '../lib/index.ts';
import { type EtcdContext, leaderWanted } from './context.ts';
import { etcdError } from './errors.ts';
import type { OpenDatabase } from './file/snapshot-file.ts';
import type { EtcdLimits } from './limits.ts';
import type { EtcdScope } from './scope.ts';
import { ETCD_CLUSTER_VERSION } from './version.ts';

/** Maintenance.Snapshot: the file, and then its SHA-256 in a message of its own. */
export const SNAPSHOT = {
  type: 'serverStream',
  request: EMPTY_REQUEST,
  response: SNAPSHOT_RESPONSE,
  open(
    context: EtcdContext & Pick<EtcdScope, 'files'>,
    _request: object,
    call: GrpcCall,
    stream: GrpcStream,
  ): StreamEvents {
    const { files, limits } = context;
    if (files.sending === limits.snapshotsMax) {
      const text = `already sending ${files.sending} snapshots: retry later`;
      throw etcdError('RESOURCE_EXHAUSTED', text);
    }
    const outgoing = new Outgoing(context, stream);
    const leader = leaderWanted(context, call);
    files.sending++;
    const sent = leader === null ? outgoing.send() : leader.then(() => outgoing.send());
    sent
      .then(
        () => stream.end(null),
        (cause: Error) => stream.end(asGrpcError(cause)),
      )
      .finally(() => files.sending--);
    return outgoing;
  },
} as const;

function asGrpcError(cause: Error): GrpcError {
  return cause instanceof GrpcError
    ? cause
    : new GrpcError('UNAVAILABLE', cause.message, { cause });
}

/** A file being sent. It is read only as fast as the client receives it. */
class Outgoing {
  readonly #open: OpenDatabase;
  readonly #clock: Clock;
  readonly #limits: EtcdLimits;
  readonly #stream: GrpcStream;
  readonly #over = new AbortController();
  /** Resolves when the client has read the buffered bytes. Rejects if the client stalls. */
  #room: Deferred<void> | null = null;
  /** Runs while sending waits for the client. */
  #stall: Timer | null = null;

  constructor({ member, clock, limits }: EtcdContext, stream: GrpcStream) {
    this.#open = (options) => member.openDatabase(options);
    this.#clock = clock;
    this.#limits = limits;
    this.#stream = stream;
  }

  async send(): Promise<void> {
    const { signal } = this.#over;
    const file = await this.#open({ signal });
    try {
      const hash = createHash('sha256');
      for (let offset = 0; offset < file.bytes; ) {
        const length = Math.min(this.#limits.snapshotBlobBytes, file.bytes - offset);
        const blob = await file.read({ offset, length });
        signal.throwIfAborted();
        hash.update(blob);
        offset += blob.length;
        this.#send(blob, file.bytes - offset);
        await this.#haveRoom();
      }
      this.#send(hash.digest(), 0);
    } finally {
      await file.close();
    }
  }

  onDrain(): void {
    this.#room?.resolve();
  }

  onClosed(): void {
    this.#end(etcdError('CANCELLED', 'the client is gone'));
  }

  onStopping(): void {
    this.#end(etcdError('UNAVAILABLE', 'server stopped'));
  }

  #send(blob: Uint8Array, remaining: number): void {
    const version = ETCD_CLUSTER_VERSION;
    this.#stream.send(SNAPSHOT_RESPONSE.encode({ remaining_bytes: remaining, blob, version }));
  }

  async #haveRoom(): Promise<void> {
    if (this.#stream.bufferedBytes < this.#limits.snapshotUnreadBytesMax) return;
    const room = deferred<void>();
    this.#room = room;
    this.#watchStall();
    try {
      await room.promise;
    } finally {
      this.#stall?.cancel();
      this.#room = null;
    }
  }

  /** A client that took some of the waiting bytes is slow, and has not stalled. */
  #watchStall(): void {
    const { snapshotStallMs } = this.#limits;
    const { bufferedBytes } = this.#stream;
    this.#stall = this.#clock.setTimer(snapshotStallMs, () => {
      if (this.#stream.bufferedBytes < bufferedBytes) return this.#watchStall();
      const said = `the client read no snapshot data for ${snapshotStallMs} ms`;
      this.#end(etcdError('RESOURCE_EXHAUSTED', said));
    });
  }

  #end(reason: GrpcError): void {
    this.#over.abort(reason);
    this.#room?.reject(reason);
  }
}
