/**
 * Test tools for the core.
 * - `Member` drives one core as a replica would. Its disk can be slow and lose unsynced writes.
 * - `Cluster` connects members by a network that the test controls. `Oracle` checks every step.
 * - `Solo` runs one core against hand-made messages.
 * - `runScenario` runs the texts in ../scenarios.
 * - `Schedule` runs random faults and load.
 */
export { Cluster, type ClusterEvent, type ClusterOptions } from './cluster.ts';
export { showEvent, showMessage } from './format.ts';
export { Member, type Observation } from './member.ts';
export { changed, confAfter, everyone, isQuorum } from './membership.ts';
export { Oracle } from './oracle.ts';
export { runScenario } from './scenario.ts';
export { Schedule } from './schedule.ts';
export * from './solo.ts';
