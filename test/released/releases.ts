import { readFileSync } from 'node:fs';

/*
 * Every released build. Each has a folder here, named by its commit:
 *
 *   golden/     what the build recorded: its interface, its exports and its data. Never edit it.
 *   program/    programs that use the exports that the release added
 *   run.ts      `runPrograms` runs them
 *   stored.ts   `STORED` describes the data in golden/
 *
 * test/upgrade compiles each commit. CONTRIBUTING.md says how to record a release.
 */

export interface Release {
  readonly commit: string;
  /** As in its package.json. */
  readonly version: string;
  /** The highest feature level that it knows. */
  readonly level: number;
}

/** Oldest first. */
export const RELEASES: readonly Release[] = [
  { commit: '9c962d3', version: '0.1.0', level: 1 },
  { commit: 'fcca8c8', version: '0.1.0', level: 2 },
];

export function golden(commit: string, name: string): URL {
  return new URL(`${commit}/golden/${name}`, import.meta.url);
}

export function readGolden<T>(commit: string, name: `${string}.json`): T {
  return JSON.parse(readFileSync(golden(commit, name), 'utf8'));
}
