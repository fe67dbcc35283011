import { decodeStatus } from '../../api/index.ts';
import type { Clock, Timer } from '../../io/index.ts';
import { LEVEL_MAX } from '../../kv/index.ts';
import type { MemberId } from '../../raft/index.ts';
import type { PeerTransport, TransportHandlers } from '../../transport/index.ts';
import { isOutdated } from '../base/version.ts';

/** The pause before each question. The first one lets the connections open. */
const ASK_AFTER_MS = 100;

export interface OutdatedPeersParts {
  readonly clock: Clock;
  readonly links: () => Pick<PeerTransport, 'connectedPeers' | 'refuseOutdated'> | null;
  /** The encoded status of a peer; null if it does not answer. */
  readonly askStatus: (peer: MemberId) => Promise<Uint8Array | null>;
  readonly onDefect: (error: unknown) => void;
}

/**
 * Refuses peers whose release is too old. Several releases share the previous feature level, and
 * a handshake has no version. So each caller with that level is asked until it answers or leaves.
 */
export class OutdatedPeers {
  readonly #parts: OutdatedPeersParts;
  /** The last timer of each peer whose version is not known yet. */
  readonly #asking = new Map<MemberId, Timer>();

  constructor(parts: OutdatedPeersParts) {
    this.#parts = parts;
  }

  around(handlers: TransportHandlers): TransportHandlers {
    return {
      ...handlers,
      onCaller: (caller, isRefused) => {
        handlers.onCaller?.(caller, isRefused);
        this.#forget(caller.from);
        if (!isRefused && caller.lineage.levelMax < LEVEL_MAX) this.#askSoon(caller.from);
      },
    };
  }

  close(): void {
    for (const peer of [...this.#asking.keys()]) this.#forget(peer);
  }

  #forget(peer: MemberId): void {
    this.#asking.get(peer)?.cancel();
    this.#asking.delete(peer);
  }

  #askSoon(peer: MemberId): void {
    const { clock, askStatus, links, onDefect } = this.#parts;
    const judge = (status: Uint8Array | null): void => {
      // A later call may come from another process of that member.
      if (this.#asking.get(peer) !== timer) return;
      this.#forget(peer);
      if (status === null) {
        if (links()?.connectedPeers().includes(peer)) this.#askSoon(peer);
      } else if (isOutdated(decodeStatus(status).version)) links()?.refuseOutdated(peer);
    };
    const timer = clock.setTimer(
      ASK_AFTER_MS,
      () => void askStatus(peer).then(judge).catch(onDefect),
    );
    this.#asking.set(peer, timer);
  }
}
