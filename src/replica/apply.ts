import { atOnce, EMPTY_BYTES, type Work } from '../lib/index.ts';
import type { Entry, Raft } from '../raft/index.ts';
import { decodeBatch } from './batch.ts';
import type { LogTime } from './log-time.ts';
import type { CommandBatch, StateMachine } from './state-machine.ts';

/** Applies a committed entry, and returns one answer for each of its proposers. */
export function applyEntry(
  entry: Entry,
  machine: StateMachine,
  raft: Pick<Raft, 'role' | 'confAt'>,
  logTime: LogTime,
): readonly Uint8Array[] {
  return atOnce(entryWork(entry, machine, raft, logTime));
}

/** The same as work, which may run after the log has dropped the entry. */
export function entryWork(
  entry: Entry,
  machine: StateMachine,
  raft: Pick<Raft, 'role' | 'confAt'>,
  logTime: LogTime,
): Work<readonly Uint8Array[]> {
  const { index, term } = entry;
  const batch = entry.kind === 'command' ? decodeBatch(entry.data) : null;
  const leads = raft.role === 'leader';
  const timeMs = batch === null ? logTime.appliedMs : logTime.applyMs(batch.timeMs, { leads });
  const commands = batch?.commands ?? [];
  // The first entry carries the configuration, so that every position includes one.
  const brings = entry.kind === 'confChange' || index === 1;
  const confState = brings ? raft.confAt(index) : null;
  const applied = { index, term, timeMs, commands, confState };
  const isChange = entry.kind === 'confChange';
  return steps(machine, isChange ? { ...applied, context: entry.change.context } : applied);
}

function* steps(machine: StateMachine, batch: CommandBatch): Work<readonly Uint8Array[]> {
  const work = machine.applyInSteps?.(batch);
  const answers = work === undefined ? machine.apply(batch) : yield* work;
  return batch.context === undefined ? answers : [EMPTY_BYTES];
}
