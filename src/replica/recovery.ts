import { assert } from '../lib/index.ts';
import type { RaftOptions } from '../raft/index.ts';
import type { WalRecovery } from '../wal/index.ts';
import type { StatePosition } from './state-machine.ts';

/** The part of the core's options that a restart brings. */
export type RaftStart = Pick<
  RaftOptions,
  'confState' | 'hardState' | 'snapshot' | 'entries' | 'applied' | 'rejoinFloorTerm'
>;

/**
 * The core's starting point: the state as its snapshot, and the log after it. Applied entries are
 * kept too, for slow followers, as far back as the state's configuration is known to hold.
 * @throws InvariantViolation when log and state are of different histories.
 */
export function raftStart(durable: StatePosition, recovery: WalRecovery): RaftStart {
  const { hardState, entries, earlierEntries: held, rejoinFloorTerm } = recovery;
  const confState = durable.confState ?? recovery.confState;
  const { index: applied, term } = durable;
  const start = { confState, hardState, applied, rejoinFloorTerm };
  if (applied === 0) return { ...start, snapshot: null, entries };
  const last = held.at(-1);
  assert(last === undefined || (last.index === applied && last.term === term), 'another history', {
    log: last === undefined ? null : { index: last.index, term: last.term },
    state: { index: applied, term },
  });
  const first = held.findLast((entry) => entry.kind === 'confChange') ?? held[0] ?? durable;
  const snapshot = { index: first.index, term: first.term, confState };
  const between = held.filter((entry) => entry.index > first.index);
  return { ...start, snapshot, entries: [...between, ...entries] };
}
