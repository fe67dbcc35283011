import { unreachable } from '../../lib/index.ts';
import type { Replica } from '../../replica/index.ts';
import type { BulkMessage } from '../../transport/index.ts';
import type { Divergence } from '../upkeep/divergence.ts';
import type { Forwarder } from './forwarder.ts';

/** Routes a large or non-Raft message to its handler. */
export function receiveBulk(
  message: BulkMessage,
  parts: {
    readonly divergence: Divergence;
    readonly forwarder: Forwarder;
    readonly replica: Replica;
  },
): void {
  switch (message.type) {
    case 'stateHash':
      return parts.divergence.receive(message);
    case 'forward':
    case 'forwardReply':
      return parts.forwarder.receive(message);
    case 'snapshotChunk':
    case 'snapshotChunkReply':
      return parts.replica.stepBulk(message);
    default:
      unreachable(message);
  }
}
