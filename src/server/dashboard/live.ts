import { decodeAnswer, isInside, keyAfter, overlaps, prefixRange } from '../../api/index.ts';
import type {
  ChangeId,
  LeaseRow,
  LockRow,
  News,
  Point,
  SessionRow,
  Version,
  View,
} from '../../dashboard/index.ts';
import { errorOf } from '../../etcd/index.ts';
import type { Work } from '../../io/index.ts';
import { EMPTY_BYTES, unreachable } from '../../lib/index.ts';
import type { Member } from '../member/member.ts';
import { pointsAfter } from './activity.ts';
import { versionOf } from './keys.ts';
import { DASHBOARD_LIMITS } from './limits.ts';
import type { Reader } from './reader.ts';
import { base64, fromBase64 } from './request.ts';
import { busiest } from './sampler.ts';
import type { Survey } from './survey.ts';

/* The live views. Each omits the rows that the user may not see, also from its cursors. */

const { rowsMax, keysPerRowMax, stepRows, watchedMax, slowCallsMax } = DASHBOARD_LIMITS;

export interface LiveParts {
  readonly reader: Reader;
  readonly member: Member;
  readonly survey: Survey;
  /** The last revision that a watch examines; null: the newest. */
  readonly revision: number | null;
}

export function* newsOf(parts: LiveParts, view: View): Work<News> {
  const { reader } = parts;
  switch (view.type) {
    case 'cluster':
      return {};
    case 'watch':
      return yield* watch(parts, fromBase64(view.key), view.from);
    case 'leases':
      return yield* leases(parts, fromBase64(view.key), BigInt(`0x${view.from}`));
    case 'sessions':
      return yield* sessions(reader, fromBase64(view.key), Number.parseInt(view.from, 16));
    case 'locks':
      return yield* locks(reader, fromBase64(view.key));
    case 'activity':
      return activity(parts, view.afterMs);
    default:
      return unreachable(view);
  }
}

/** If there are too many changes, it skips to the newest revision and says so. */
function* watch(parts: LiveParts, prefix: Uint8Array, start: ChangeId | null): Work<News> {
  const { reader } = parts;
  const range = prefixRange(prefix);
  if (!reader.rights.read.some((allowed) => overlaps(allowed, range))) {
    throw errorOf({ code: 'PERMISSION_DENIED', message: '' });
  }
  const { revision, compactRevision } = reader.rows.span;
  const end = { revision: (parts.revision ?? revision) + 1, sub: 0 };
  const changes: Version[] = [];
  let from = start ?? end;
  const compacted = Math.max(0, compactRevision - from.revision);
  if (compacted > 0) from = { revision: compactRevision, sub: 0 };
  let examined = 0;
  while (from.revision < end.revision && changes.length < rowsMax && examined < watchedMax) {
    const history = reader.rows.history(from);
    const stepEnd = examined + 2 * stepRows;
    from = end;
    for (const { id, change } of history) {
      if (id.revision >= end.revision) break;
      if (examined++ === stepEnd || changes.length === rowsMax) {
        from = id;
        break;
      }
      const isShown = isInside(change.key, range) && reader.mayRead(change.key);
      if (isShown) changes.push(versionOf(id, change));
    }
    yield;
  }
  const skippedRevisions = compacted + Math.max(0, end.revision - from.revision);
  const next = from.revision > end.revision ? from : end;
  return {
    watch: { changes, skippedRevisions },
    resume: { type: 'watch', key: base64(prefix), from: next },
  };
}

/** A user sees a lease only through a readable key, because the id allows ending the lease. */
function* leases({ reader, member }: LiveParts, prefix: Uint8Array, start: bigint): Work<News> {
  const rows: LeaseRow[] = [];
  const showsAll = reader.rights.isRoot && prefix.length === 0;
  const ids = reader.rows.leaseIds(start, stepRows);
  for (let lease = ids.shift(); lease !== undefined; lease = ids.shift()) {
    const keys = yield* keysOfLease(reader, lease, prefix);
    const id = lease.toString(16);
    if (keys.length > 0 || showsAll) {
      if (rows.length === rowsMax) return { leases: { rows, next: id } };
      const shown = { keys: keys.slice(0, keysPerRowMax), hasMore: keys.length > keysPerRowMax };
      const query = { type: 'leaseTimeToLive', lease, keys: false } as const;
      // A serializable query is answered at once. It fails if the lease has just ended.
      member.service.read({ serializable: true, caller: null, query }, (bytes) => {
        const answer = decodeAnswer(bytes);
        if (answer.type !== 'leaseTimeToLive') return;
        rows.push({ id, ttlMs: answer.ttlMs, remainingMs: answer.remainingMs, ...shown });
      });
    }
    yield;
    if (ids.length === 0) ids.push(...reader.rows.leaseIds(lease + 1n, stepRows));
  }
  return { leases: { rows, next: null } };
}

function* keysOfLease(reader: Reader, lease: bigint, prefix: Uint8Array): Work<string[]> {
  const range = prefixRange(prefix);
  const keys: string[] = [];
  for (let from = prefix; keys.length <= keysPerRowMax; yield) {
    // Most leases have one key, and the second row shows that.
    const count = from === prefix ? 2 : stepRows;
    const found = reader.rows.attachments({ lease, key: from }, count);
    for (const each of found) {
      if (each.lease !== lease || !isInside(each.key, range)) return keys;
      if (reader.mayRead(each.key)) keys.push(base64(each.key));
      from = keyAfter(each.key);
    }
    if (found.length < count) break;
  }
  return keys;
}

function* sessions(reader: Reader, prefix: Uint8Array, start: number): Work<News> {
  const range = prefixRange(prefix);
  const rows: SessionRow[] = [];
  for (let from = start; ; yield) {
    const found = reader.rows.sessions(from, stepRows);
    for (const { id, name, owner, incarnation, lastSeq, ackedSeq } of found) {
      from = id + 1;
      if (!reader.rights.isRoot && owner !== reader.user) continue;
      if (!isInside(name ?? EMPTY_BYTES, range)) continue;
      if (rows.length === rowsMax) return { sessions: { rows, next: id.toString(16) } };
      const names = { id: id.toString(16), name: name && base64(name), owner };
      rows.push({ ...names, incarnation, lastSeq, ackedSeq });
    }
    if (found.length < stepRows) return { sessions: { rows, next: null } };
  }
}

/** Finds locks and elections by their keys, `NAME/LEASE`. */
function* locks(reader: Reader, prefix: Uint8Array): Work<News> {
  const range = prefixRange(prefix);
  const folders = new Set<string>();
  for (let from = { lease: 0n, key: EMPTY_BYTES }; folders.size <= rowsMax; yield) {
    const found = reader.rows.attachments(from, stepRows);
    for (const { lease, key } of found) {
      from = { lease, key: keyAfter(key) };
      const text = Buffer.from(key).toString('latin1');
      const end = text.lastIndexOf('/') + 1;
      // etcd's clients write the id with a sign, and the npm client etcd3 writes it in decimal.
      const signed = BigInt.asIntN(64, lease);
      const ids = [lease.toString(16), signed.toString(16), signed.toString()];
      if (end === 0 || !ids.includes(text.slice(end)) || !isInside(key, range)) continue;
      if (reader.mayReadAll(prefixRange(key.subarray(0, end)))) folders.add(text.slice(0, end));
    }
    if (found.length < stepRows) break;
  }
  const rows: LockRow[] = [];
  for (const folder of [...folders].sort().slice(0, rowsMax)) {
    const row = yield* queueOf(reader, Buffer.from(folder, 'latin1'));
    if (row.queue.length > 0) rows.push(row);
    yield;
  }
  return { locks: { rows, hasMore: folders.size > rowsMax } };
}

/** The oldest key of the folder holds the lock, even if it has no lease. */
function* queueOf(reader: Reader, folder: Uint8Array): Work<LockRow> {
  const queue: LockRow['queue'][number][] = [];
  const { to } = prefixRange(folder);
  let count = 0;
  for (let from = folder; ; yield) {
    const { rows } = reader;
    const found = rows.keys({ from, to }, stepRows);
    for (const { key, row } of found) {
      from = keyAfter(key);
      const id = { revision: row.modRevision, sub: row.modSub };
      const change = rows.changeOf(id);
      if (change !== null) queue.push({ ...versionOf(id, change), token: row.createRevision });
    }
    count += found.length;
    queue.sort((a, b) => a.token - b.token).splice(keysPerRowMax + 1);
    if (found.length < stepRows) break;
  }
  return { name: base64(folder.subarray(0, -1)), queue, waiting: count - 1 };
}

function activity({ reader, survey }: LiveParts, known: Readonly<Record<string, number>>): News {
  const points: Record<string, readonly Point[]> = {};
  const afterMs: Record<string, number> = {};
  const rates = new Map<string, number>();
  const calls = [...survey.members].flatMap(([memberId, { activity, latest }]) => {
    const member = memberId.toString(16);
    points[member] = pointsAfter(activity.points, known[member] ?? 0);
    afterMs[member] = points[member].at(-1)?.[0] ?? known[member] ?? 0;
    for (const { prefix, perSecond } of latest === null ? [] : activity.busy) {
      if (!reader.mayReadAll(prefixRange(fromBase64(prefix)))) continue;
      rates.set(prefix, (rates.get(prefix) ?? 0) + perSecond);
    }
    return activity.slow.map((call) => ({ ...call, member }));
  });
  const slow = calls
    .filter(({ key }) => reader.mayRead(fromBase64(key)))
    .sort((a, b) => b.atMs - a.atMs)
    .slice(0, slowCallsMax);
  return {
    activity: { points, slow, busy: busiest(rates) },
    resume: { type: 'activity', afterMs },
  };
}
