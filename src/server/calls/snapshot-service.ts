import { SNAPSHOT_CHUNK, SNAPSHOT_REQUEST } from '../../api/index.ts';
import {
  GrpcError,
  type GrpcStream,
  type ServerStreamHandler,
  type StreamEvents,
} from '../../grpc/index.ts';
import type { Clock, Log, Pace, Timer } from '../../io/index.ts';
import { StoreError } from '../../store/index.ts';
import { SNAPSHOT_LIMITS, type SnapshotLimits } from '../base/limits.ts';
import type { OpenedSnapshot } from '../member/member-snapshots.ts';
import type { RowsReader } from '../state/state.ts';

/** The source of the streamed state. */
export interface SnapshotSource {
  /**
   * Flushes and opens the durable state. It includes all writes acknowledged before the call or,
   * with `local`, those that this member has. Rejects with a message for the operator.
   */
  openSnapshot(options: { readonly local: boolean }): Promise<OpenedSnapshot>;
}

export interface SnapshotOptions {
  readonly source: SnapshotSource;
  readonly clock: Clock;
  readonly pacer: Pace;
  readonly log: Log;
  /** Called for a damaged row. The member has to stop. */
  readonly onDamage: (error: Error) => void;
  /** Default SNAPSHOT_LIMITS. */
  readonly limits?: Partial<SnapshotLimits>;
}

export interface SnapshotScope {
  readonly snapshots: SnapshotStreams;
}

/** quorate.v1.Maintenance/Snapshot */
export const SNAPSHOT: ServerStreamHandler<SnapshotScope, { readonly local: boolean }> = {
  type: 'serverStream',
  request: SNAPSHOT_REQUEST,
  open: ({ snapshots }, { local }, { remote }, stream) => snapshots.open({ local, remote }, stream),
};

/** The snapshots that a member sends. All callers share their limit. */
export class SnapshotStreams {
  readonly #options: SnapshotOptions & { readonly limits: SnapshotLimits };
  #count = 0;

  constructor(options: SnapshotOptions) {
    this.#options = { ...options, limits: { ...SNAPSHOT_LIMITS, ...options.limits } };
  }

  /** @throws GrpcError if too many are being sent. */
  open({ local, remote }: { local: boolean; remote: string }, stream: GrpcStream): StreamEvents {
    if (this.#count >= this.#options.limits.streamsMax) {
      const said = `this member streams ${this.#count} snapshots already: wait, or ask another`;
      throw new GrpcError('RESOURCE_EXHAUSTED', said);
    }
    const outgoing = new Outgoing(this.#options, stream, remote);
    outgoing.start(local);
    this.#count++;
    return {
      onDrain: () => outgoing.pump(),
      onStopping: () => outgoing.end(STOPPING),
      onClosed: () => {
        this.#count--;
        outgoing.end(null);
      },
    };
  }
}

const STOPPING = new GrpcError('UNAVAILABLE', 'this member is stopping');

/**
 * One outgoing snapshot. It produces one chunk per step while the client keeps up. Once
 * `bufferedBytesMax` are buffered, it pauses until they are sent.
 */
class Outgoing {
  readonly #options: SnapshotOptions & { readonly limits: SnapshotLimits };
  readonly #stream: GrpcStream;
  readonly #remote: string;
  #opened: OpenedSnapshot | null = null;
  #isOver = false;
  /** The next chunk is scheduled. */
  #isScheduled = false;
  /** Ends a stream whose client does not read; null while it does. */
  #stall: Timer | null = null;

  constructor(
    options: SnapshotOptions & { readonly limits: SnapshotLimits },
    stream: GrpcStream,
    remote: string,
  ) {
    this.#options = options;
    this.#stream = stream;
    this.#remote = remote;
  }

  start(local: boolean): void {
    const { source, log } = this.#options;
    source.openSnapshot({ local }).then(
      (opened) => {
        if (this.#isOver) {
          opened.reader.close();
          return;
        }
        this.#opened = opened;
        const { index } = opened.reader.position;
        log.info('snapshot: streaming', { to: this.#remote, index });
        this.pump();
      },
      (cause: Error) => this.end(new GrpcError('UNAVAILABLE', cause.message, { cause })),
    );
  }

  /** Makes the next chunk if the client can take it; otherwise it is called again. */
  pump(): void {
    const { pacer, limits } = this.#options;
    const opened = this.#opened;
    if (this.#isOver || this.#isScheduled || opened === null) return;
    if (this.#stream.bufferedBytes >= limits.bufferedBytesMax) {
      if (this.#stall === null) this.#watchStall();
      return;
    }
    this.#stall?.cancel();
    this.#stall = null;
    this.#isScheduled = true;
    pacer.schedule('awaited', () => {
      const data = this.#isOver ? null : this.#next(opened.reader);
      if (data === null) return;
      this.#stream.send(SNAPSHOT_CHUNK.encode({ data, estimatedBytes: opened.estimatedBytes }));
      this.#isScheduled = false;
      this.pump();
    });
  }

  /** Ends the stream if it is still open. A null error means status OK. */
  end(error: GrpcError | null): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#stall?.cancel();
    this.#opened?.reader.close();
    this.#stream.end(error);
  }

  /** The next chunk; null when there is none and the stream has been ended. */
  #next(reader: RowsReader): Uint8Array | null {
    try {
      const data = reader.next();
      if (data === null) this.end(null);
      return data;
    } catch (cause) {
      if (!(cause instanceof StoreError)) throw cause;
      if (cause.code === 'CLOSED') {
        const said = 'the state was replaced while it was read, or this member is stopping';
        this.end(new GrpcError('UNAVAILABLE', said, { cause }));
      } else {
        this.end(new GrpcError('DATA_LOSS', `the state is damaged: ${cause.message}`, { cause }));
        this.#options.onDamage(cause);
      }
      return null;
    }
  }

  /** A client that took some of the waiting bytes is slow, and has not stalled. */
  #watchStall(): void {
    const { clock, limits } = this.#options;
    const { bufferedBytes } = this.#stream;
    this.#stall = clock.setTimer(limits.stallMs, () => {
      if (this.#stream.bufferedBytes < bufferedBytes) this.#watchStall();
      else this.#stalled();
    });
  }

  #stalled(): void {
    const { limits, log } = this.#options;
    log.warn('snapshot: the client does not read', { to: this.#remote });
    const said = `nothing was read for ${limits.stallMs} ms: the state can't be held that long`;
    this.end(new GrpcError('RESOURCE_EXHAUSTED', said));
  }
}
