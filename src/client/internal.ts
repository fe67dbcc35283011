/** The parts that only `backup`, `sim` and the dashboard use. `quorate` does not export them. */
export { fetchEntries, sendReceipt } from './admin/backup.ts';
export { expected, expectFunction, expectObject } from './arguments.ts';
export { reachOf } from './connection/unary.ts';
export { ClerkCore } from './core.ts';
export { refuseUnknown } from './option-names.ts';
export { rangeOf, txnOf } from './request.ts';
export { rangeOutcomeOf } from './result.ts';
