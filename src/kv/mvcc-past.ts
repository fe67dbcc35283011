import type { KeyRange } from '../api/index.ts';
import { assert, compareBytes, equalBytes } from '../lib/index.ts';
import type { FoundKey } from './range.ts';
import {
  type Change,
  type ChangeId,
  changeKey,
  type KeyRow,
  type KeyState,
  readChange,
  readChangeId,
  readKeyRow,
  readValue,
} from './rows.ts';
import type { Tables } from './tables.ts';

/** A source of rows: the tables, or a view of them. */
type Rows = Pick<Tables, 'get' | 'range'>;

/** The keys of a range as they were at a revision that is not compacted, in order; views. */
export function* keysAt(tables: Tables, range: KeyRange, revision: number): Generator<FoundKey> {
  for (const { key, state, row } of keysEver(tables, range)) {
    if (row !== null && row.modRevision <= revision) {
      yield { key, row };
      continue;
    }
    const then = stateAt(tables, state, revision);
    if (then.type !== 'live') continue;
    const { by } = then;
    const { after } = changeAt(tables, by);
    assert(after !== null, 'a live key was deleted by its own change', { ...by });
    const { createRevision, version, lease } = after;
    const { revision: modRevision, sub: modSub } = by;
    yield { key, row: { createRevision, modRevision, modSub, version, lease } };
  }
}

/**
 * Yields the keys that existed at an uncompacted revision, in order, each with its last change by
 * then. They are views; see `OrderedStore`. Each such key is now in `keys` or `deleted`. The search
 * walks back from there, one step per later change.
 */
export function* lastChangesAt(
  rows: Rows,
  range: KeyRange,
  revision: number,
): Generator<{ readonly key: Uint8Array; readonly by: ChangeId }> {
  for (const { key, state } of keysEver(rows, range)) {
    const then = stateAt(rows, state, revision);
    if (then.type === 'live') yield { key, by: then.by };
  }
}

/** All keys of a range that are live, or deleted but not yet compacted. */
export function* keysEver(
  tables: Rows,
  range: KeyRange,
): Generator<{ key: Uint8Array; state: KeyState; row: KeyRow | null }> {
  const live = tables.range('keys', range)[Symbol.iterator]();
  const gone = tables.range('deleted', range)[Symbol.iterator]();
  let nextLive = live.next();
  let nextGone = gone.next();
  try {
    while (true) {
      const liveKey = nextLive.done === true ? null : nextLive.value.key;
      const goneKey = nextGone.done === true ? null : nextGone.value.key;
      const key = smaller(liveKey, goneKey);
      if (key === null) return;
      if (nextLive.done !== true && liveKey !== null && equalBytes(liveKey, key)) {
        const row = readKeyRow(nextLive.value.value);
        const by = { revision: row.modRevision, sub: row.modSub };
        yield { key, state: { type: 'live', by }, row };
        nextLive = live.next();
      } else {
        assert(nextGone.done !== true, 'a key came from nowhere');
        yield {
          key,
          state: { type: 'deleted', by: readChangeId(nextGone.value.value) },
          row: null,
        };
        nextGone = gone.next();
      }
    }
  } finally {
    // A reader that stops early must leave no cursor open.
    live.return?.();
    gone.return?.();
  }
}

/** Follows a key's changes back to what it was at `revision`. */
export function stateAt(tables: Rows, now: KeyState, revision: number): KeyState {
  let state = now;
  while (state.type !== 'absent' && state.by.revision > revision) {
    state = changeAt(tables, state.by).before;
  }
  return state;
}

/** A source of `history` rows. */
interface HistoryRows {
  get(table: 'history', key: Uint8Array): Uint8Array | null;
}

/** Reads a change that must exist. Returns views of its row. */
export function changeAt(tables: HistoryRows, id: ChangeId): Change {
  return readChange(rowAt(tables, id));
}

/** The value that a change gave its key; a view. */
export function valueAt(tables: Tables, id: ChangeId): Uint8Array {
  return readValue(rowAt(tables, id));
}

function rowAt(tables: HistoryRows, id: ChangeId): Uint8Array {
  const row = tables.get('history', changeKey(id));
  assert(row !== null, 'change is not in the history', { id });
  return row;
}

function smaller(a: Uint8Array | null, b: Uint8Array | null): Uint8Array | null {
  if (a === null || b === null) return a ?? b;
  return compareBytes(a, b) <= 0 ? a : b;
}
