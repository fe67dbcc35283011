import type { Clerk } from '../../client/index.ts';
import {
  asRefusal,
  isSameCluster,
  Leases,
  type Namespace,
  type ScanPlan,
  scanPlanOf,
} from '../../client/internal.ts';

/** The lease of the comparison ends by itself if its revocation fails. */
const PROBE_TTL_MS = 60_000;

/**
 * The namespace of a scan, in a form that `isSameCluster` can compare with the batch's clerk. etcd
 * reports no life, and two of its clusters with the same flags have the same id. So the batch's
 * clerk grants a lease with a random id, and the scan's clerk looks for that lease.
 */
export async function readerFor(clerk: Clerk, scanning: ScanPlan['core']): Promise<Namespace> {
  // This reads nothing. It also finds the core of a clerk from another copy of the package.
  const own = scanPlanOf(clerk.scan({ prefix: '' }))?.core;
  if (own === undefined || isSameCluster(own, scanning)) return scanning;
  if (own.life !== null && scanning.life !== null) return scanning;
  const { id } = await clerk.leases.grant({ ttlMs: PROBE_TTL_MS });
  try {
    if ((await new Leases(scanning).timeToLive(id)) === null) return scanning;
    return { prefix: scanning.prefix, life: null, rivals: own.rivals };
  } finally {
    await clerk.leases.revoke(id).catch(asRefusal);
  }
}
