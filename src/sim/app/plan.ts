import { DRIFT_MIN, drawPlan, type FaultKind, type Plan, type PlanChanges } from '../plan.ts';
import { Stream } from '../world/streams.ts';
import type { Fault } from './types.ts';

/** The simulator's faults in each class. Disk losses and member changes concern no application. */
export const KINDS_OF: Readonly<Record<Fault, readonly FaultKind[]>> = {
  kill: ['restartClerk'],
  pause: ['pauseClerk', 'oversleep'],
  network: ['cutClient', 'breakClients'],
  clock: ['wallJump'],
  cluster: ['kill', 'powerCutOfAll', 'pause', 'isolate', 'transfer', 'noLeader'],
};

/** Few heartbeats and slow links keep a run cheap, because less happens in a virtual second. */
const TIMING = { tickMs: 125, heartbeatMs: 250, electionTimeoutMs: 1_000, requestTimeoutMs: 5_000 };

/** Draws the run of an application: the store's own plan, without its actors. */
export function drawAppPlan(seed: number, faults: readonly Fault[], changes: PlanChanges): Plan {
  const stream = new Stream(seed, 'plan application');
  const drawn = drawPlan(seed, { members: 3, access: false, ...changes });
  const calm = drawPlan(seed, { quiet: true });
  const { clients } = faults.includes('network') ? drawn : calm;
  const { peers } = faults.includes('cluster') ? drawn : calm;
  return {
    ...drawn,
    timing: TIMING,
    skewMax: DRIFT_MIN,
    peers: { ...peers, loss: Math.min(peers.loss, 0.01), late: 0 },
    clients: { ...clients, latencyMs: stream.between(2, 20) },
    streamLimits: null,
    segmentBytes: 4 * 1024 * 1024,
    compaction: { entriesMax: 10_000, bytesMax: 64 * 1024 * 1024 },
    faults: Object.entries(KINDS_OF).flatMap(([fault, kinds]) =>
      kinds.flatMap((kind) => {
        const isOfCluster = fault === 'cluster';
        const isOn = stream.chance(kind === 'oversleep' ? 0.8 : isOfCluster ? 0.25 : 0.6);
        // Short gaps reach programs that end within a second.
        const meanMs = stream.pick(isOfCluster ? [8_000, 30_000] : [700, 3_000, 8_000]);
        const plan = { kind, meanMs, durationMs: stream.pick([500, 2_000, 6_000]) };
        const isTooOften = kind === 'noLeader' || kind === 'powerCutOfAll';
        if (!isOn || !faults.includes(fault as Fault)) return [];
        return isTooOften ? { ...plan, meanMs: 30_000 } : plan;
      }),
    ),
    clerks: [],
    etcdClients: [],
    watchers: [],
    holders: [],
  };
}
