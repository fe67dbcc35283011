import { NEAR_SHARE } from './quota.ts';

/* Pure rules that name the revision up to which history should go. 0 stands for no history. */

/** The operator's retention (etcd: --auto-compaction-mode). */
export type AutoCompactionPolicy =
  /** Compacts revisions that were replaced more than `retentionMs` ago. */
  | { readonly mode: 'periodic'; readonly retentionMs: number }
  /** Keeps the newest `retention` revisions. */
  | { readonly mode: 'revision'; readonly retention: number };

/** The history as one member has seen it grow. */
export interface Past {
  readonly revision: number;
  readonly compactRevision: number;
  /** A revision that is at least so old; 0 if this member knows none. */
  readonly revisionOfAge: (ageMs: number) => number;
}

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
/** Younger revisions stay, so that current watchers and short transactions are not disturbed. */
export const AGE_MS_MIN = 1_000;

/** The time between two checks of retention or disk, and the age that they ask for. As in etcd. */
export function rhythmOf(policy: AutoCompactionPolicy | null): { everyMs: number; ageMs: number } {
  if (policy === null) return { everyMs: MINUTE_MS, ageMs: HOUR_MS };
  if (policy.mode === 'revision') return { everyMs: 5 * MINUTE_MS, ageMs: 0 };
  const ageMs = policy.retentionMs;
  return { everyMs: Math.min(HOUR_MS, Math.ceil(ageMs / 10)), ageMs };
}

export function byRetention(policy: AutoCompactionPolicy, past: Past): number {
  if (policy.mode === 'periodic') return past.revisionOfAge(policy.retentionMs);
  return Math.max(0, past.revision - policy.retention);
}

/** A nearly full disk keeps the last hour. */
export function byDisk(past: Past): number {
  return past.revisionOfAge(HOUR_MS);
}

/**
 * The older half of the revisions goes, because the size of the history is not known. If writes
 * have waited too long for such rounds, all of it goes.
 */
export function byQuota(
  { revision, compactRevision, revisionOfAge }: Past,
  isOverdue: boolean,
): number {
  const wanted = isOverdue ? revision : Math.ceil((compactRevision + revision) / 2);
  return Math.min(wanted, revisionOfAge(AGE_MS_MIN));
}

/**
 * The size from which `byQuota` applies. A later round waits until half of the room that the last
 * one left is used. So large live data still keep some history.
 */
export function dueBytesOf(sizes: { quotaBytes: number; floorBytes: number }): number {
  const { quotaBytes, floorBytes } = sizes;
  return Math.max(NEAR_SHARE * quotaBytes, (floorBytes + quotaBytes) / 2);
}
