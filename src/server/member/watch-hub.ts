import type { StateFeed } from '../../api/index.ts';
import type { Pace } from '../../io/index.ts';
import { rethrow } from '../../lib/index.ts';
import { WatchHub } from '../../watch/index.ts';
import type { MemberState } from '../state/state.ts';
import { decoded } from '../upkeep/quota.ts';
import type { MemberOptions } from './member-options.ts';
import { innerOf } from './oversized.ts';

/** The hub that serves the watchers of all doors of a member. */
export function openWatchHub(
  state: Pick<MemberState, 'machine' | 'onApplying'>,
  feed: StateFeed,
  { io, pacer, onDefect = rethrow }: HubOptions,
): WatchHub {
  const hub = new WatchHub({
    feed,
    clock: io.clock,
    pacer,
    auth: () => state.machine.auth.state,
    onDefect,
  });
  // One turn may apply many entries. If the hub missed some, even idle watchers would have to end.
  state.onApplying = (commands) =>
    hub.mustCatchUp && commands.some(isCompaction) ? hub.catchUp() : null;
  return hub;
}

interface HubOptions extends Pick<MemberOptions, 'onDefect'> {
  readonly io: Pick<MemberOptions['io'], 'clock'>;
  readonly pacer: Pace;
}

function isCompaction(bytes: Uint8Array): boolean {
  const inner = innerOf(bytes);
  const command = inner === null ? null : decoded(inner);
  return command?.type === 'operation' && command.operation.type === 'compact';
}
