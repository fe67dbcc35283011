import { existsSync, readdirSync, readFileSync } from 'node:fs';

/*
 * Every released build. Each has a folder here, named by its commit:
 *
 *   golden/     what the build recorded: its interface, its exports and its data. Never edit it.
 *   program/    programs that use the exports that the release added
 *   run.ts      `PROGRAMS` lists the functions that run them
 *   stored.ts   `STORED` describes the data in golden/
 *
 * `npm run release` makes such a folder from next/, and lists it in releases.json. test/upgrade
 * compiles each commit.
 */

export interface Release {
  readonly commit: string;
  /** As in its package.json. */
  readonly version: string;
  /** The highest feature level that it knows. */
  readonly level: number;
}

/** Oldest first. */
export const RELEASES: readonly Release[] = JSON.parse(
  readFileSync(new URL('releases.json', import.meta.url), 'utf8'),
);

export function golden(commit: string, name: string): URL {
  return new URL(`${commit}/golden/${name}`, import.meta.url);
}

export function readGolden<T>(commit: string, name: `${string}.json`): T {
  return JSON.parse(readFileSync(golden(commit, name), 'utf8'));
}

/** A release without new exports has no programs. */
export function programsOf(commit: string): URL[] {
  const folder = new URL(`${commit}/program/`, import.meta.url);
  return existsSync(folder) ? readdirSync(folder).map((name) => new URL(name, folder)) : [];
}
