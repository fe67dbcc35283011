import type { ReplicaLimits } from './limits.ts';

/** Requests that wait for their outcome. */
export interface Backlog {
  readonly count: number;
  readonly bytes: number;
  /** How long the oldest has waited, milliseconds. */
  readonly ageMs: number;
}

/**
 * True if further requests would only prolong these queues (decision 0016). A member that is
 * stalled by a costly entry reads on, because keep-alives come behind other requests.
 */
export function isCongested(
  queues: readonly Backlog[],
  limits: ReplicaLimits,
  { requestTimeoutMs, stalledMs }: Record<'requestTimeoutMs' | 'stalledMs', number>,
): boolean {
  const isStalled = stalledMs >= limits.behindMs;
  const times = isStalled ? limits.stalledBacklogs : 1;
  let count = 0;
  let bytes = 0;
  for (const queue of queues) {
    if (!isStalled && queue.ageMs >= limits.backlogTimeoutShare * requestTimeoutMs) return true;
    count += queue.count;
    bytes += queue.bytes;
  }
  return count >= times * limits.backlogCount || bytes >= times * limits.backlogBytes;
}
