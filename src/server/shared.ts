/**
 * The parts of a member that do not depend on its state machine, for `embed`. They are not in
 * internal.ts, because that file loads LMDB.
 */

export {
  encodeMembersRow,
  type Members,
  membersAfterChange,
  membersAfterCommand,
  readMembersRow,
} from '../kv/index.ts';
export { Closers } from './base/closers.ts';
export { judgeParts, mismatchError, type Verdict } from './base/directory-parts.ts';
export { DivergenceMarker, divergedText, type MarkerLocation } from './base/divergence-marker.ts';
export { FileWatch } from './base/file-watch.ts';
export {
  findSaved,
  isOlderThan,
  type SavedState,
  saveSomewhere,
  unfinishedText,
} from './base/rescue-place.ts';
export { Shutdown } from './base/shutdown.ts';
export {
  type DirectoryFacts,
  EMPTY_DIRECTORY,
  planStart,
  type StartPlan,
} from './base/start-plan.ts';
export { handOver } from './member/hand-over.ts';
export { addSelf, isAttempt, isNameTaken, type Newcomer } from './membership/add-self.ts';
export { addressTrial } from './membership/address-trial.ts';
export { askCaller } from './membership/ask-caller.ts';
export { type AskOptions, askTerms, OtherVotersError } from './membership/ask-terms.ts';
export { MemberChanges } from './membership/member-changes.ts';
export type { Awaited } from './membership/missing-founders.ts';
export { MemberRemovedError, stayMs } from './membership/removed.ts';
export { Roster, sharesAddress } from './membership/roster.ts';
export { type Opening, seek } from './membership/seek.ts';
export { emptyStartOf, hasHistory } from './recovery/floor.ts';
export { rejoinOlderCopy } from './recovery/older-copy.ts';
export { ConfigError, FOUNDING_RULES, type FoundingRule } from './settings/options.ts';
export { isAnyHost, localhostAddress } from './settings/own-address.ts';
export { bindAddress, formatUrl, isPeerUrl, parseUrl } from './settings/url.ts';
