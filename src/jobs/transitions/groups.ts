import type { Entry, Step, TxnRequest } from '../../client/index.ts';
import { jobOf, KEY_KINDS, type Keys, kindOf, placeOf } from '../format/index.ts';
import { LARGE_JOBS_MAX } from '../records/batches.ts';
import { markOf } from '../records/writes.ts';
import { reorder } from './moves.ts';

/* Finds and repairs broken groups in a running queue. Workers and `undo` share this code. */

interface StoredKey {
  readonly key: string;
  readonly modRevision: number;
}

/** The keys that belong to one `busy/GROUP` or `id/ID`, at one revision. See key-repair.ts. */
export interface Family {
  claim: StoredKey | null;
  /** A consistent family has one: the job of the id, or the group's job that may run. */
  readonly holders: StoredKey[];
  /** The oldest job in the group's line, or a step of the job. */
  firstDependent: StoredKey | null;
}

export type Relation = 'claim' | 'holder' | 'dependent';
export type Visit = (claim: string, relation: Relation, entry: StoredKey) => void;

/** Visits each family of a key. A job whose value was not read counts only for its line. */
export function classify(
  keys: Keys,
  entry: StoredKey & Pick<Entry, 'value' | 'lease'>,
  visit: Visit,
): void {
  const { key, value, lease } = entry;
  const kind = kindOf(keys, key);
  if (kind === 'line') visit(keys.busyOfLine(key), 'dependent', entry);
  if (kind === 'busy' || (kind === 'id' && lease === undefined)) visit(key, 'claim', entry);
  else if (kind === 'checkpoint') visit(keys.id(keys.ownerOf(key)), 'dependent', entry);
  else if (kind === 'failed') visit(keys.id(key.slice(keys.failed.length)), 'holder', entry);
  else if (kind !== null && KEY_KINDS[kind].state !== null && (kind !== 'line' || value !== '')) {
    const { id, group } = jobOf(keys, entry);
    visit(keys.id(id), 'holder', entry);
    if (group !== null && kind !== 'line') visit(keys.busy(group), 'holder', entry);
  }
}

export function addToFamily(
  families: Map<string, Family>,
  claim: string,
  relation: Relation,
  { key, modRevision }: StoredKey,
): void {
  const family = families.get(claim) ?? { claim: null, holders: [], firstDependent: null };
  families.set(claim, family);
  if (relation === 'claim') family.claim = { key, modRevision };
  else if (relation === 'holder') family.holders.push({ key, modRevision });
  else family.firstDependent ??= { key, modRevision };
}

/** The next repair; null if exactly the oldest job may run. Look again after each repair. */
export function groupRepair(keys: Keys, busyKey: string, family: Family): TxnRequest | null {
  const { claim: busy, holders: active, firstDependent: first } = family;
  const line = `${keys.lines}${busyKey.slice(keys.busy('').length)}/`;
  const move = ({ key }: StoredKey, to: string): Step => reorder(keys, key, to);
  const mark = markOf(busyKey);
  if (busy === null) return { success: [mark] };
  const [oldest, ...others] = active.sort((a, b) => (placeOf(a.key) < placeOf(b.key) ? -1 : 1));
  if (oldest === undefined) {
    return first === null
      ? { compares: [busy, { key: { prefix: line }, version: 0 }], success: [{ delete: busy.key }] }
      : { compares: [busy, first], success: [mark, move(first, keys.ready)] };
  }
  // Moving a taken job breaks its fence, so that run commits nothing.
  if (others.length > 0)
    return { success: others.slice(0, LARGE_JOBS_MAX).map((job) => move(job, line)) };
  const isAhead = first !== null && placeOf(first.key) < placeOf(oldest.key);
  if (!isAhead || oldest.key.startsWith(keys.taken)) return null;
  return { compares: [oldest, first], success: [move(oldest, line), move(first, keys.ready)] };
}
