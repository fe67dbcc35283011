/**
 * The production code in a virtual world, where one seed determines every event of clock, network
 * and disk. See docs/internals/SIMULATION.md. It has three parts:
 *
 *   world/      time (one event at a time), processes, networks, disks, and a cluster on them
 *     cluster.ts plan.ts   the cluster, and what its seed draws
 *     faults/              schedules faults, and strikes machines and links
 *     observers/           follow the members from outside, and check Raft's promises
 *     page/ shorten.ts     a run as one HTML page; the faults that a failure needs
 *   app/        the entry `quorate/sim`, which runs users' applications in that world
 *   campaign/   our own search for bugs in that world. This file and worker.ts are its entries.
 *     simulate.ts          one run: faults, a majority that heals, and a verdict
 *     campaign.ts runner.ts   many runs, in this or other processes
 *     stage.ts plan.ts     the callers and judges of a run, and what its seed draws
 *     actors/ access/      applications, an operator, and users whose rights change
 *     faults/              faults that aim at callers, at lost disks or at Raft's weak moments
 *     oracles/             a model of the committed log, and judges of answers, watches and leases
 *     scenarios/           second clusters that are replaced, reverted, recovered or slow
 *     bugs/ hunt.ts        planted bugs, and the search for each
 */
export { BUGS, type Bug } from './campaign/bugs/all.ts';
export { patched } from './campaign/bugs/patch.ts';
export { type Campaign, runCampaign } from './campaign/campaign.ts';
export { type Caught, hunt } from './campaign/hunt.ts';
export { drawPlan, type PlanChanges } from './campaign/plan.ts';
export { forkRunner, type Report, type Runner, reportOf, runHere } from './campaign/runner.ts';
export { simulate } from './campaign/simulate.ts';
export { Counters } from './world/counters.ts';
export type { FaultRecord } from './world/faults/faults.ts';
export { CALLS, Matrix } from './world/matrix.ts';
export { runPage } from './world/page/page.ts';
export { FAULT_KINDS, type FaultKind } from './world/plan.ts';
export { Recording } from './world/recording.ts';
export type { RunResult } from './world/run-result.ts';
export { shorten } from './world/shorten.ts';
