import { EMPTY_BYTES } from '../lib/index.ts';
import type { Entry, Raft } from '../raft/index.ts';
import { decodeBatch } from './batch.ts';
import type { LogTime } from './log-time.ts';
import type { StateMachine } from './state-machine.ts';

/** Applies a committed entry, and returns one answer for each of its proposers. */
export function applyEntry(
  entry: Entry,
  machine: StateMachine,
  raft: Pick<Raft, 'role' | 'confAt'>,
  logTime: LogTime,
): readonly Uint8Array[] {
  const { index, term } = entry;
  const batch = entry.kind === 'command' ? decodeBatch(entry.data) : null;
  const leads = raft.role === 'leader';
  const timeMs = batch === null ? logTime.appliedMs : logTime.applyMs(batch.timeMs, { leads });
  const commands = batch?.commands ?? [];
  // The first entry carries the configuration, so that every position includes one.
  const brings = entry.kind === 'confChange' || index === 1;
  const confState = brings ? raft.confAt(index) : null;
  const applied = { index, term, timeMs, commands, confState };
  if (entry.kind !== 'confChange') return machine.apply(applied);
  machine.apply({ ...applied, context: entry.change.context });
  return [EMPTY_BYTES];
}
