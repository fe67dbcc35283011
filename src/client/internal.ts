/** The parts that only `backup` and `sim` use. They are not part of the public `quorate`. */
export { fetchEntries, sendReceipt } from './admin/backup.ts';
export { expected, expectFunction, expectObject } from './arguments.ts';
export { reachOf } from './connection/unary.ts';
export { ClerkCore } from './core.ts';
export { refuseUnknown } from './option-names.ts';
