import type { ReplicaLimits } from './limits.ts';

/** Requests that wait for their outcome. */
export interface Backlog {
  readonly count: number;
  readonly bytes: number;
  /** How long the oldest has waited, milliseconds. */
  readonly ageMs: number;
}

/** True if further requests would only prolong these queues (decision 0016). */
export function isCongested(
  queues: readonly Backlog[],
  limits: ReplicaLimits,
  requestTimeoutMs: number,
): boolean {
  let count = 0;
  let bytes = 0;
  for (const queue of queues) {
    if (queue.ageMs >= limits.backlogTimeoutShare * requestTimeoutMs) return true;
    count += queue.count;
    bytes += queue.bytes;
  }
  return count >= limits.backlogCount || bytes >= limits.backlogBytes;
}
