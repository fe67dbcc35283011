/*
 * We imitate etcd 3.5 but compare against 3.4.23. These functions bridge the answers that changed
 * between the versions.
 */

export function versionSince35(version: string): string {
  return version === '3.4.23' ? '3.5.28' : version.replace(/^3\.4\b/, '3.5');
}

/** The gateway reports a failed precondition as a bad request. */
export function httpStatusSince35(status: number): number {
  return status === 412 ? 400 : status;
}

/** Fields that a response of 3.4.23 does not have, by the path of the method. */
const NEW_FIELDS: Readonly<Record<string, readonly string[]>> = {
  '/etcdserverpb.Maintenance/Alarm': ['header'],
  '/etcdserverpb.Maintenance/HashKV': ['hash_revision'],
};

/** Our response without the fields that 3.4.23 lacks. */
export function withoutNewFields(path: string, response: object): object {
  const added = NEW_FIELDS[path] ?? [];
  return Object.fromEntries(Object.entries(response).filter(([name]) => !added.includes(name)));
}

/** Metrics that etcd has gained since 3.4.23. */
export const NEW_METRICS =
  /_(healthcheck|(request|range)_duration|feature_enabled|defrag_inflight|server_alarms)/;
