/**
 * The parts of a member that do not depend on its state machine, for `embed`. They are not in
 * index.ts, because that file is the public `quorate/server` and loads LMDB.
 */

export { Closers } from './closers.ts';
export { handOver } from './member/hand-over.ts';
export { ConfigError } from './options.ts';
export { localhostAddress } from './own-address.ts';
export { askTerms } from './recovery/ask-terms.ts';
export { emptyStartOf, hasHistory } from './recovery/floor.ts';
export { bindAddress, parseUrl } from './url.ts';
