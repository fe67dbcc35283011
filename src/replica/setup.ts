import { RAFT_LIMITS, Raft } from '../raft/index.ts';
import { COMPACTION_LIMITS, SNAPSHOT_LIMITS } from './limits.ts';
import type { ReplicaOptions, ReplicaTiming } from './options.ts';
import { raftStart } from './recovery.ts';

/* Turns a replica's options into those of its parts. */

export function electionTicksOf({ electionTimeoutMs, tickMs }: ReplicaTiming): number {
  return Math.max(2, Math.round(electionTimeoutMs / tickMs));
}

export function openRaft(options: ReplicaOptions): Raft {
  const { id, timing, wal, stateMachine, random } = options;
  const requestTicks = Math.ceil(timing.requestTimeoutMs / timing.tickMs);
  return new Raft({
    id,
    ...raftStart(stateMachine.durable, wal.recovery),
    random,
    electionTimeoutTicks: electionTicksOf(timing),
    heartbeatTicks: Math.max(1, Math.round(timing.heartbeatMs / timing.tickMs)),
    readTimeoutTicks: Math.max(requestTicks, electionTicksOf(timing)),
    limits: { ...RAFT_LIMITS, ...options.raftLimits },
  });
}

export function keeperOptionsOf(options: ReplicaOptions) {
  const { id, stateMachine: machine, wal, log, send, sendBulk } = options;
  const limits = { ...COMPACTION_LIMITS, ...options.compaction };
  const snapshotLimits = { ...SNAPSHOT_LIMITS, ...options.snapshotLimits };
  return { id, machine, wal, log, send, sendBulk, limits, snapshotLimits };
}
