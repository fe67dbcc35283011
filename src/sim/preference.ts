import type { Plan, PlanChanges } from './plan.ts';
import { Stream } from './world/streams.ts';

/** Each member's `--preferred-leaders`, by its name. */
export type Preferences = Readonly<Record<string, readonly string[]>>;

type Lists = Pick<Plan, 'preferences' | 'skewMax'>;

/** The shortest time between two hand-overs, by the leader's clock. */
const FIRST_WAIT_MS = 5_000;

/** The ways in which an operator gives out the lists. All but the first are mistakes. */
const LIST_KINDS = ['same', 'someMembers', 'unknownName', 'circle', 'random'] as const;

/** Every third run has lists, unless the plan is customized. */
export function drawPreferences(
  { seed, members }: Pick<Plan, 'seed' | 'members'>,
  changes: PlanChanges,
): Preferences | undefined {
  const stream = new Stream(seed, 'plan preferred leaders');
  const drawn =
    stream.chance(1 / 3) && changes.safetyMs === undefined && changes.faults === undefined;
  if (!(changes.prefersLeaders ?? drawn)) return undefined;
  const names = Array.from({ length: members }, (_, at) => `m${at + 1}`);
  const some = (): string[] => stream.shuffled(names).slice(0, 1 + stream.below(2));
  const common = some();
  const listAt: Record<(typeof LIST_KINDS)[number], (at: number) => string[]> = {
    same: () => common,
    someMembers: () => (stream.chance(0.5) ? common : []),
    unknownName: () => ['nobody', ...common.slice(1)],
    circle: (at) => [`m${((at + 1) % members) + 1}`],
    random: some,
  };
  const listOf = listAt[stream.pick(['same', ...LIST_KINDS] as const)];
  return Object.fromEntries(names.map((name, at) => [name, listOf(at)]));
}

/** The changes of leader that the lists may cause within `spanMs`. Lists that agree cause one. */
export function handOversMax(plan: Lists, spanMs: number): number {
  const lists = distinctLists(plan);
  return lists < 2 ? lists : 1 + Math.floor((spanMs * (1 + plan.skewMax)) / FIRST_WAIT_MS);
}

/**
 * How long hand-overs may keep a lease alive, because each new leader restarts its TTL. In a circle
 * of lists, each member's waits double until one outlasts the TTL. They add up to twice the last.
 */
export function leaseDelayMs(plan: Lists, ttlMs: number): number {
  const lists = distinctLists(plan);
  return lists < 2 ? lists * ttlMs : lists * 4 * (ttlMs + FIRST_WAIT_MS);
}

function distinctLists({ preferences = {} }: Lists): number {
  return new Set(Object.values(preferences).map(String).filter(Boolean)).size;
}
