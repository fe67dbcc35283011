import { decodeStatus } from '../../api/index.ts';
import { LEVEL_MAX } from '../../kv/index.ts';
import type { MemberId } from '../../raft/index.ts';
import type { TransportHandlers } from '../../transport/index.ts';
import { isOutdated } from '../base/version.ts';

export interface OutdatedPeersParts {
  /** The encoded status of a peer; null if it does not answer. */
  readonly askStatus: (peer: MemberId) => Promise<Uint8Array | null>;
  readonly refuse: (peer: MemberId) => void;
  readonly onDefect: (error: unknown) => void;
}

/**
 * Refuses peers whose release is too old. Several releases share the previous feature level, and
 * a handshake has no version. So each caller with that level is asked for its version.
 */
export function refusingOutdated(
  handlers: TransportHandlers,
  { askStatus, refuse, onDefect }: OutdatedPeersParts,
): TransportHandlers {
  const check = async (peer: MemberId): Promise<void> => {
    const status = await askStatus(peer);
    if (status !== null && isOutdated(decodeStatus(status).version)) refuse(peer);
  };
  return {
    ...handlers,
    onCaller(caller, isRefused) {
      handlers.onCaller?.(caller, isRefused);
      if (!isRefused && caller.lineage.levelMax < LEVEL_MAX) check(caller.from).catch(onDefect);
    },
  };
}
