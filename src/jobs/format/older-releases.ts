import type { StoredCall } from './rows.ts';

/*
 * Jobs of older releases may still be stored, and their workers may share a queue. Those workers
 * keep unknown fields and ignore unknown keys, so a new optional field needs no new version.
 *
 *   up to   stores                                     what reads it
 *   0.2.0   a status without the job's place           `findJob` searches all folders
 *   0.2.0   a job with the name of an earlier sleep    `rescheduleJob` moves only the job
 *   0.3.0   outcomes without a position                `rankingOf`
 *   0.4.0   a child's end without an event             its parent reads the status now and then
 *   0.4.0   deduplication keys that outlast their job  `deleteStaleKeys`
 */

interface Outcome {
  readonly modRevision: number;
  readonly stored: StoredCall;
}

/** Orders a job's outcomes. Positions survive an undo or an import, but a row may lack one. */
export function rankingOf(rows: readonly Outcome[]) {
  const hasPositions = rows.every(({ stored }) => stored.position !== undefined);
  const rank = (row: Outcome): number =>
    hasPositions ? Number(row.stored.position) : row.modRevision;
  return { hasPositions, compare: (a: Outcome, b: Outcome): number => rank(a) - rank(b) };
}
