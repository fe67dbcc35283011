import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { CAMPAIGNS } from './campaigns.js';
import {
  campaignOf,
  dependenciesDiffer,
  filesOf,
  ROOT,
  read,
  select,
  testFiles,
  withHelpers,
} from './selection.js';

const ALL = CAMPAIGNS.map(({ name }) => name);
const CRASH_CAMPAIGNS = ['crash', 'faults'];

const selected = (...paths: string[]): string[] =>
  select(paths, { hasNewDependencies: false }).map(({ name }) => name);

describe('the table of campaigns', () => {
  test('guards every folder of src', () => {
    const guards = CAMPAIGNS.flatMap(({ guards }) => guards);
    const folders = readdirSync(join(ROOT, 'src'), { withFileTypes: true })
      .filter((entry) => entry.isDirectory())
      .map(({ name }) => `src/${name}/`);
    expect(folders.filter((folder) => !guards.includes(folder))).toEqual([]);
  });

  test('names only paths that exist', () => {
    const paths = CAMPAIGNS.flatMap(({ files = [], guards }) => [...files, ...guards]);
    expect(paths.filter((path) => !existsSync(join(ROOT, path)))).toEqual([]);
  });

  test('repeats no name and no file, and gives every campaign work', () => {
    const words = [...ALL, ...CAMPAIGNS.flatMap(({ files = [] }) => files)];
    expect(words.filter((word, at) => words.indexOf(word) !== at)).toEqual([]);
    expect(CAMPAIGNS.filter((each) => (each.commands ?? filesOf(each)).length === 0)).toEqual([]);
  });

  test('lists the campaigns in the order of their phases', () => {
    const phases = CAMPAIGNS.map(({ phase }) => phase).filter((it, at, all) => it !== all[at - 1]);
    expect(phases).toEqual(['first', 'background', 'foreground', 'last']);
  });

  test('runs every test that is slow, needs tools, or has a larger size', () => {
    const others = testFiles().filter((file) => campaignOf(file) === null);
    const sized = new Set(
      withHelpers(others).filter((file) => /^import \{[^}]*\bsized\b/m.test(read(file))),
    );
    const forgotten = others.filter(
      (file) => /\.(slow|tools)\./.test(file) || withHelpers([file]).some((it) => sized.has(it)),
    );
    expect(forgotten, 'add these files to a campaign in .ci/campaigns.js').toEqual([]);
  });
});

describe('a change', () => {
  test('in src/embed selects no crash campaign, and one in src/wal all of them', () => {
    const crashing = testFiles().filter((file) => /^test\/(crash|kill|disk-faults)\//.test(file));
    const names = [...crashing, 'src/wal/crash.test.ts'].map((file) => campaignOf(file)?.name);
    expect(new Set(names.filter(Boolean))).toEqual(new Set(CRASH_CAMPAIGNS));
    expect(selected('src/embed/commands.ts')).toEqual(['upgrade', 'embed']);
    expect(selected('src/wal/wal.ts')).toEqual(expect.arrayContaining(CRASH_CAMPAIGNS));
  });

  test.each([
    ['docs/manual/START.md', []],
    ['src/raft/scenarios/README.md', []],
    ['src/wal/golden.test.ts', []],
    ['src/wal/crash.test.ts', ['crash']],
    ['test/crash/deleted.slow.test.ts', ['crash']],
    ['test/crash/machine.ts', ['crash']],
    ['test/members/move.slow.test.ts', ['operator']],
    ['web/main.tsx', ['dashboard']],
    ['src/new/index.ts', ALL],
    ['src/walrus/index.ts', ALL],
    ['vitest.config.ts', ALL],
    ['package-lock.json', ALL],
  ])('of %s selects the right campaigns', (path, names) => {
    expect(selected(path)).toEqual(names);
  });

  test('of a helper selects the campaigns of other folders that use it', () => {
    expect(selected('test/kill/lossy.c')).toEqual(expect.arrayContaining(['upgrade', 'faults']));
  });

  test('of package.json selects all campaigns only if the dependencies differ', () => {
    const before = { version: '1.0.0', dependencies: { a: '1' } };
    const differ = (change: object): boolean =>
      dependenciesDiffer(JSON.stringify(before), JSON.stringify({ ...before, ...change }));
    const changes = [{ version: '2.0.0' }, { dependencies: {} }, { devDependencies: { b: '1' } }];
    expect(changes.map(differ)).toEqual([false, true, true]);
    expect(selected('package.json')).toContain('install');
    expect(selected('package.json')).not.toContain('crash');
    expect(select(['package.json'], { hasNewDependencies: true })).toHaveLength(ALL.length);
  });

  test('is given as the reason', () => {
    const paths = ['test/crash/life.ts', 'README.md', 'new.json'];
    expect(select(paths, { hasNewDependencies: false })).toContainEqual({
      name: 'crash',
      reasons: ['test/crash/life.ts', 'new.json (no campaign names it)'],
    });
  });
});
