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
 *   lost-founders.ts   a grown cluster's founders lose their disks   probes.ts   its clients
 *   restored-disk.ts, life-oracle.ts   helpers for these scenarios
 *   shorten.ts         finds the faults that a failure needs
 *   recording.ts, page/  a run as one HTML page
 *
 *   world.ts           time: one event at a time, all promises settled before the next
 *   process.ts         process death, pauses, skewed clocks          streams.ts   randomness
 *   peer-network.ts    Raft's messages, as bytes                     client-network.ts   streams
 *   sim-disk.ts        latency, stalls, errors, power cuts, damage   sim-engines.ts   state store
 *   sim-member.ts      a machine with a member   asking.ts   its links while it queries peers
 *   empty-start.ts     its search for a cluster  member-links.ts   its options, door and links
 *   peer-ports.ts      calls between peer ports, and the member lists that they tell
 *   fleet.ts           machines of current and former members     operator.ts   changes members
 *   address-books.ts, members-note.ts   each member's view of addresses and membership
 *   utterances.ts      interprets the members' log lines and exit reasons
 *   clerk-actor.ts     an application with a clerk   etcd-actor.ts, single-calls.ts   one without
 *   step-draws.ts      random transactions of every step and condition
 *   watch-actor.ts     an application that watches
 *   holder-actor.ts    an application that keeps leases, locks and elections
 *   faults.ts          schedules faults     inject.ts        picks targets and applies faults
 *   absences.ts, behead.ts, late-votes.ts   faults with several steps
 *   liveness.ts        checks recovery after the faults
 *
 *   oracle.ts          Raft's promises after every event   shadow-log.ts, wal-reader.ts   disks
 *   configuration.ts, quorums.ts   current and future voters   change-rules.ts   legal changes
 *   patience.ts        checks that every request is answered
 *   history.ts         the clerks' calls and results
 *   replay.ts, replay-*.ts   a model of the committed log   watch-judge.ts   checks watches
 *   access/            changes user rights and checks that members enforce them
 *   twins.ts           compares a reopened state with one that keeps running
 *   lease-judge.ts     checks the promises of leases, locks and elections
 */
export { BUGS, type Bug } from './bugs/all.ts';
export { patched } from './bugs/patch.ts';
export { type Campaign, runCampaign } from './campaign.ts';
export { Counters } from './counters.ts';
export type { FaultRecord } from './faults.ts';
export { type Caught, hunt } from './hunt.ts';
export { CALLS, Matrix } from './matrix.ts';
export { runPage } from './page/page.ts';
export { drawPlan, FAULT_KINDS, type FaultKind, type PlanChanges } from './plan.ts';

export { Recording } from './recording.ts';
export { forkRunner, type Report, type Runner, reportOf, runHere } from './runner.ts';
export { shorten } from './shorten.ts';
export { type RunResult, simulate } from './simulate.ts';
