/**
 * A virtual world for the production code. `openMember`, `Member` (log recovery, replica, state
 * machine, service), `ExecuteSession` and `Clerk` run unchanged. One seed determines every event of
 * their clock, network and disk. A run has a safety phase with many concurrent faults, a liveness
 * phase in which only a majority heals, and a verdict. See docs/internals/SIMULATION.md.
 *
 *   simulate.ts        one run           plan.ts       the choices drawn from its seed
 *   campaign.ts        many runs      runner.ts, worker.ts   in this or other processes
 *   matrix.ts          which calls met which faults
 *   planted.ts, bugs/  planted bugs and their hooks      hunt.ts   searches for each bug
 *   replacement.ts     replaces a whole cluster   tenant-actor.ts   clerks that outlive it
 *   lost-founders.ts   a grown cluster's founders lose their disks
 *   shorten.ts         finds the faults that a failure needs
 *   recording.ts, page/  a run as one HTML page
 *
 *   world/     time (one event at a time), processes, networks, disks, and machines with members
 *   actors/    applications with a clerk or an etcd client, and an operator who changes members
 *   faults/    schedules faults, picks their targets and applies them
 *   oracles/   Raft's promises after every event, a model of the committed log (replay*.ts), and
 *              judges of answers, watches, leases and recovery
 *   app/       the entry `quorate/sim`, which runs users' applications in this world
 *   access/    changes user rights and checks that members enforce them
 */
export { BUGS, type Bug } from './bugs/all.ts';
export { patched } from './bugs/patch.ts';
export { type Campaign, runCampaign } from './campaign.ts';
export { Counters } from './counters.ts';
export type { FaultRecord } from './faults/faults.ts';
export { type Caught, hunt } from './hunt.ts';
export { CALLS, Matrix } from './matrix.ts';
export { runPage } from './page/page.ts';
export { drawPlan, FAULT_KINDS, type FaultKind, type PlanChanges } from './plan.ts';

export { Recording } from './recording.ts';
export { forkRunner, type Report, type Runner, reportOf, runHere } from './runner.ts';
export { shorten } from './shorten.ts';
export { type RunResult, simulate } from './simulate.ts';
