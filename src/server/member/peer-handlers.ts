import type { Replica } from '../../replica/index.ts';
import type { TransportHandlers } from '../../transport/index.ts';
import type { BackgroundTasks } from './background-tasks.ts';
import { type BlankFounderParts, guardBlankFounder } from './blank-founder.ts';
import { receiveBulk } from './bulk.ts';
import type { Forwarder } from './forwarder.ts';
import type { ServiceParts } from './service.ts';

interface HandlerParts extends BlankFounderParts {
  readonly service: ServiceParts;
  readonly replica: Replica;
  readonly tasks: BackgroundTasks;
  readonly forwarder: Forwarder;
  readonly onRemoved: () => void;
}

/** Passes the transport's events to the parts of a member. */
export function peerHandlers(parts: HandlerParts): TransportHandlers {
  const { service, replica, forwarder, onRemoved } = parts;
  const { divergence, olderLife } = parts.tasks;
  const step = guardBlankFounder(parts);
  const bulkParts = { ...service, divergence, forwarder };
  return {
    // A suspended member must not give its new cluster a majority.
    onMessage: (message) => !olderLife.isSuspended && step(message),
    onBulk: (message) => receiveBulk(message, bulkParts),
    onUnreachable: (memberId) => replica.reportUnreachable(memberId),
    onRemoved,
    onOtherLife: (memberId) => olderLife.refusedBy(memberId),
    onCaller: (caller, isRefused) =>
      isRefused ? olderLife.hear(caller) : replica.reportReachable(caller.from),
  };
}
