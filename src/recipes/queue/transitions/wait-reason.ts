import type { StoredJob } from '../../format/index.ts';

/** The cause of the state `delayed`. The stored job has only optional fields for it. */
export type WaitReason =
  | { readonly type: 'delay' | 'backoff' | 'event' | 'unknownName' }
  | { readonly type: 'sleep' | 'stepBackoff'; readonly name: string }
  | { readonly type: 'predecessor'; readonly id: string };

/** A job that is no longer delayed may still give its last reason. */
export function waitReasonOf(job: StoredJob): WaitReason {
  const { deferrals, after, sleep, retryingStep, waitsFor, error } = job;
  if (deferrals !== undefined)
    return after === undefined ? { type: 'unknownName' } : { type: 'predecessor', id: after };
  if (sleep !== undefined) return { type: 'sleep', name: sleep };
  if (retryingStep !== undefined) return { type: 'stepBackoff', name: retryingStep };
  if (waitsFor !== undefined) return { type: 'event' };
  return { type: error === undefined ? 'delay' : 'backoff' };
}
