/**
 * Brings a range of keys back to an earlier state, by writing the old values as new revisions. The
 * command and the dashboard share it. Its memory does not grow with the range.
 *
 *   store.ts     the two interfaces: `OldKeys` (history or archive), and the live `UndoStore`
 *   plan.ts      compares old and current keys, and counts the differences
 *   carry-out.ts compares them again, and writes each key unless it changed after the plan
 *   batches.ts   groups writes into transactions, also for an import
 *
 *   const plan = await planUndo({ store, old: keysAt(store, 4711), range, deleteNew: false });
 *   const outcome = await carryOutUndo(plan);
 */
export { batchesOf, inHalves } from './batches.ts';
export { carryOutUndo, type UndoOutcome } from './carry-out.ts';
export { planUndo, type UndoPlan } from './plan.ts';
export { clerkStore, keysAt, type OldKeys, serviceStore, type UndoStore } from './store.ts';
