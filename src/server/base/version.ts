import { OLDEST_PEER } from '../../transport/index.ts';

/** The version in package.json, which an application's bundle cannot read. A test compares them. */
export const VERSION: string = '0.10.0';

/** True for a release that cannot be a peer of this build. */
export function isOutdated(version: string): boolean {
  return version.localeCompare(OLDEST_PEER, 'en', { numeric: true }) < 0;
}
