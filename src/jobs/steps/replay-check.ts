import type { Call, CheckpointStore } from './checkpoint-store.ts';

/*
 * A replay that would act on something else than an earlier run did fails instead. Its error names
 * the check in the field `replayCheck`. A `retry` with `force` stores a waiver of that name.
 */

export const DECIDE_AGAIN = 'decide the race again';

/** The advice names the job, because a child's error also fails its parent. */
export function toForce({ taken }: Call, aim: string): string {
  return `To ${aim}, retry job ${JSON.stringify(taken.job.id)} with force`;
}

/** Marks the error of a check. */
export function withCheck<E extends Error>(error: E, replayCheck: string): E {
  return Object.assign(error, { replayCheck });
}

/** The handler must not see such an error, because its `catch` would act on it. */
export function isOfCheck(error: unknown): boolean {
  return typeof Object(error).replayCheck === 'string';
}

export function isWaived(store: CheckpointStore, replayCheck: string): boolean {
  return store.rows.has(store.guardKeyOf('waiver', replayCheck));
}
