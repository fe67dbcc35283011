/** Parts that only `backup`, `sim`, `doctor`, `undo` and the dashboard use. They are not public. */
export { fetchEntries, sendReceipt } from './admin/backup.ts';
export { expected, expectFunction, expectObject } from './arguments.ts';
export { coreOf } from './clerk.ts';
export { loadTls } from './connection/client-tls.ts';
export { reachOf } from './connection/unary.ts';
export { ClerkCore } from './core.ts';
export { refuseUnknown } from './option-names.ts';
export { rangeOf, txnOf } from './request.ts';
export { rangeOutcomeOf } from './result.ts';
export { randomLeaseId } from './session/expiries.ts';
