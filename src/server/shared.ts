/**
 * The parts of a member that do not depend on its state machine, for `embed`. They are not in
 * index.ts, because that file is the public `quorate/server` and loads LMDB.
 */
export { askTerms } from './ask-terms.ts';
export { Closers } from './closers.ts';
export { floorOf, hasHistory, isNewCluster } from './floor.ts';
export { handOver } from './hand-over.ts';
export { ConfigError } from './options.ts';
export { localhostAddress } from './own-address.ts';
export { bindAddress, parseUrl } from './url.ts';
