/**
 * The parts of a member that do not depend on its state machine, for `embed`. They are not in
 * internal.ts, because that file loads LMDB.
 */

export { Closers } from './base/closers.ts';
export { handOver } from './member/hand-over.ts';
export { askTerms } from './membership/ask-terms.ts';
export { emptyStartOf, hasHistory } from './recovery/floor.ts';
export { ConfigError } from './settings/options.ts';
export { localhostAddress } from './settings/own-address.ts';
export { bindAddress, parseUrl } from './settings/url.ts';
