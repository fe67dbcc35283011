import { type KeyRange, type KeyValue, keyAfter, singleKey } from '../api/index.ts';
import { compareBytes, equalBytes } from '../lib/index.ts';
import { batchesOf } from './batches.ts';
import type { GuardedWrite, OldKey, OldKeys, UndoStore } from './store.ts';

export interface UndoRequest {
  readonly store: UndoStore;
  readonly old: OldKeys;
  readonly range: KeyRange;
  /** Deletes the keys that did not exist in the earlier state. */
  readonly deleteNew: boolean;
}

/** A request with the revision of its plan. That fixes every write, so no list of them is kept. */
export interface PlannedUndo extends UndoRequest {
  readonly plannedRevision: number;
}

/** A key that differs between the two states. `value` is the old one. */
export interface UndoChange extends GuardedWrite {
  /**
   * - `restore`: the key was deleted, and returns
   * - `revert`: the key gets its old value, and loses any lease
   * - `delete`, `keep`: the key is new
   * - `skip`: the key had a lease, or is new and has one. Locks must neither return nor vanish
   */
  readonly action: 'restore' | 'revert' | 'delete' | 'keep' | 'skip';
  /** The value at the planned revision; null for none. */
  readonly current: Uint8Array | null;
}

export interface UndoPlan extends PlannedUndo {
  readonly counts: Readonly<Record<UndoChange['action'], number>>;
  /** 0 if nothing is to be written. Above 1, the undo is not atomic. */
  readonly transactions: number;
}

type OnChange = (change: UndoChange) => unknown;

/**
 * Finds the differences, and writes nothing. `onChange` gets each in key order, and is awaited.
 * @throws KvError as a read, such as COMPACTED; the errors of `old`.
 */
export async function planUndo(request: UndoRequest, onChange?: OnChange): Promise<UndoPlan> {
  // A read of the whole range would count its keys.
  const { from } = request.range;
  const { revision } = await request.store.peek(singleKey(from.length > 0 ? from : keyAfter(from)));
  const planned = { ...request, plannedRevision: revision };
  const counts = { restore: 0, revert: 0, delete: 0, keep: 0, skip: 0 };
  const writes = writesOf(planned, (change) => {
    counts[change.action]++;
    return onChange?.(change);
  });
  let transactions = 0;
  for await (const _ of batchesOf(writes)) transactions++;
  return { ...planned, counts, transactions };
}

/** The changes that need a write. `onChange` also gets the others. */
export async function* writesOf(
  undo: PlannedUndo,
  onChange?: OnChange,
): AsyncGenerator<UndoChange> {
  for await (const pair of pairsOf(undo)) {
    const action = actionOf(pair, undo.deleteNew);
    if (action === null) continue;
    const change = {
      action,
      key: pair.key,
      value: pair.old?.value ?? null,
      current: pair.now?.value ?? null,
      modRevision: pair.now?.modRevision ?? null,
    };
    await onChange?.(change);
    if (action !== 'keep' && action !== 'skip') yield change;
  }
}

/** A key in both states. It exists in at least one. */
interface Pair {
  readonly key: Uint8Array;
  readonly old: OldKey | null;
  readonly now: KeyValue | null;
}

function actionOf({ old, now }: Pair, deleteNew: boolean): UndoChange['action'] | null {
  if (old === null) {
    if (now?.lease !== undefined) return 'skip';
    return deleteNew ? 'delete' : 'keep';
  }
  if (now !== null && now.lease === old.lease && equalBytes(now.value, old.value)) return null;
  if (old.lease !== undefined) return 'skip';
  return now === null ? 'restore' : 'revert';
}

async function* pairsOf(undo: PlannedUndo): AsyncGenerator<Pair> {
  const current = undo.store.scan(undo.range, undo.plannedRevision)[Symbol.asyncIterator]();
  const next = async (): Promise<KeyValue | null> => (await current.next()).value ?? null;
  try {
    let now = await next();
    for await (const old of undo.old(undo.range)) {
      for (; now !== null && compareBytes(now.key, old.key) < 0; now = await next()) {
        yield { key: now.key, old: null, now };
      }
      const isInBoth = now !== null && equalBytes(now.key, old.key);
      yield { key: old.key, old, now: isInBoth ? now : null };
      if (isInBoth) now = await next();
    }
    for (; now !== null; now = await next()) yield { key: now.key, old: null, now };
  } finally {
    await current.return?.();
  }
}
