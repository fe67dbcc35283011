/** The entry for the command and the simulator. It is no part of the package's interface. */

export { lineOf as auditLine } from './access/audit.ts';
export { serviceOf } from './access/caller-service.ts';
export { newRootPassword } from './access/root-password.ts';
export { ExecuteSession } from './calls/execute-session.ts';
export { checkOptions } from './config/check-options.ts';
export { hasData } from './config/config.ts';
export { ownerAdvice } from './config/data-owner.ts';
export { Member } from './member/member.ts';
export type { MemberOptions } from './member/member-options.ts';
export { EmptyLifeError } from './member/older-life.ts';
export type { OpenAskLink } from './membership/ask-terms.ts';
export { JoinError } from './membership/join.ts';
export { keepMembership, readNote } from './membership/members-file.ts';
export type { Membership } from './membership/membership.ts';
export { MemberRemovedError } from './membership/removed.ts';
export { type Opening, seek } from './membership/seek.ts';
export { discardLife } from './recovery/discard.ts';
export { LOCAL_FILE, layoutOf, wrongLayout } from './recovery/foreign-data.ts';
export { openSurvivor, type Survivor } from './recovery/recover.ts';
export { type OpenMemberOptions, openMember } from './recovery/rejoin.ts';
export { type Server, startServer } from './server.ts';
export {
  ConfigError,
  type InitialMember,
  type ServerOptions,
} from './settings/options.ts';
export { checkDatabaseFile, type DatabaseSummary, isDatabaseFile } from './snapshots/database.ts';
export {
  checkSnapshotFile,
  SnapshotCheck,
  SnapshotError,
  type SnapshotSummary,
} from './snapshots/file.ts';
export {
  type Restored,
  type RestoredMember,
  restoreMember,
} from './snapshots/restore.ts';
