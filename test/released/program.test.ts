import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { realTmpdir } from '../../src/io/testing/files.ts';
import { ENTRIES, type Exports, importedBy, presentExports } from './exports.ts';
import { maybeRecord } from './recording.ts';
import { programsOf, RELEASES, readGolden } from './releases.ts';

const COMMITS = RELEASES.map(({ commit }) => commit);

let present: Exports;

beforeAll(async () => {
  present = await presentExports();
  maybeRecord('exports.json', present);
});

function expectAllUsed(exports: Exports, folders: readonly string[]): void {
  const programs = folders.flatMap(programsOf);
  for (const [entry, file] of ENTRIES) {
    const used = programs.flatMap((program) => importedBy(program, file));
    const unused = Object.keys(exports[entry] ?? {}).filter((name) => !used.includes(name));
    expect(unused, `${entry}: use them in test/released/next/program`).toEqual([]);
  }
}

test('the programs for the next release use each new export', () => {
  expectAllUsed(present, [...COMMITS, 'next']);
});

describe.each(COMMITS)('release %s:', (commit) => {
  test('every entry of the package still exports its values and types', () => {
    for (const [entry, names] of Object.entries(readGolden<Exports>(commit, 'exports.json'))) {
      // A name that was only a type may become a value too.
      const isKept = (name: string): boolean =>
        ['value', names[name]].includes(present[entry]?.[name] ?? 'missing');
      const lost = Object.keys(names).filter((name) => !isKept(name));
      expect(lost, entry).toEqual([]);
    }
  });

  /* `npm run verify` tests the types by compiling the programs. */
  test('its programs and the earlier ones use each of its exports', () => {
    const commits = COMMITS.slice(0, COMMITS.indexOf(commit) + 1);
    expectAllUsed(readGolden<Exports>(commit, 'exports.json'), commits);
  });
});

describe.each([...COMMITS, 'next'])('release %s:', (commit) => {
  test('programs written for it run', async () => {
    const directory = mkdtempSync(join(realTmpdir(), 'quorate-program-'));
    onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
    // One program makes its own directory, and compares it with the real path that a member reports.
    for (const name of ['TMPDIR', 'TEMP']) vi.stubEnv(name, directory);
    onTestFinished(() => void vi.unstubAllEnvs());
    const { PROGRAMS } = await import(`./${commit}/run.ts`);
    for (const program of PROGRAMS) await program(directory);
  });
});
