import type { Replica } from '../../replica/index.ts';
import type { Caller, TransportHandlers } from '../../transport/index.ts';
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
  readonly isNewcomer: (caller: Caller) => boolean;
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
    onOtherLife: (memberId, isSuccessor) => olderLife.refusedBy(memberId, isSuccessor),
    onCaller(caller, isRefused) {
      if (!isRefused) return replica.reportReachable(caller.from);
      olderLife.hear(caller);
      if (parts.isNewcomer(caller)) replica.reportNewcomer(caller.from);
    },
  };
}
