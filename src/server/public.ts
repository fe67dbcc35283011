/**
 * The entry `quorate/server`. It gains an export only when the docs describe it. Other folders of
 * this package use index.ts.
 */

export { newRootPassword } from './access/root-password.ts';
export { checkOptions } from './config/check-options.ts';
export * from './deprecated.ts';
export { MemberRemovedError } from './membership/removed.ts';
export { type Server, startServer } from './server.ts';
export type { AuditEntry } from './settings/audit-entry.ts';
export { SERVER_DEFAULTS } from './settings/derived.ts';
export {
  ConfigError,
  type InitialMember,
  type JwtOptions,
  type ServerOptions,
} from './settings/options.ts';
export { checkDatabaseFile, type DatabaseSummary, isDatabaseFile } from './snapshots/database.ts';
export {
  checkSnapshotFile,
  SnapshotCheck,
  SnapshotError,
  type SnapshotFileOptions,
  type SnapshotSummary,
} from './snapshots/file.ts';
export {
  type Restored,
  type RestoredMember,
  type RestoreOptions,
  restoreMember,
} from './snapshots/restore.ts';
