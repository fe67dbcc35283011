/** The calls that only `backup` makes. They are not part of the public `quorate`. */
export { fetchEntries, sendReceipt } from './admin/backup.ts';
export { reachOf } from './connection/unary.ts';
