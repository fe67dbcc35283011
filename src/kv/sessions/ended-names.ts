import { nameHashOf } from '../../api/index.ts';
import { ENDED_NAMES_PREFIX, type Tables } from '../tables.ts';

/*
 * The name of an ended session opens a new one, which knows nothing of the earlier commands. A
 * bitmap of 256 rows remembers such names by their hash, so its size is bounded. A collision only
 * turns "not executed" into "unknown".
 */

const ROW_BYTES = 512;

/** Notes that a session of this name has ended after it had executed commands. */
export function noteEnded(tables: Tables, nameKey: Uint8Array): void {
  const { key, offset, mask } = bitOf(nameKey);
  const was = tables.get('counters', key);
  const row = was === null ? new Uint8Array(ROW_BYTES) : new Uint8Array(was);
  row[offset] = (row[offset] ?? 0) | mask;
  tables.put('counters', key, row, was);
}

/** False only if `noteEnded` never got this name. */
export function mayHaveEnded(tables: Tables, nameKey: Uint8Array): boolean {
  const { key, offset, mask } = bitOf(nameKey);
  return ((tables.get('counters', key)?.[offset] ?? 0) & mask) !== 0;
}

function bitOf(nameKey: Uint8Array): { key: Uint8Array; offset: number; mask: number } {
  const hash = nameHashOf(nameKey);
  const key = Uint8Array.of(ENDED_NAMES_PREFIX, hash >>> 24);
  return { key, offset: (hash >>> 3) % ROW_BYTES, mask: 1 << (hash & 7) };
}
