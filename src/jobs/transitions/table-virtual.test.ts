import { readdirSync, readFileSync } from 'node:fs';
import { setTimeout as wait } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { slow } from '../../io/testing/tiers.ts';
import { Keys } from '../format/index.ts';
import { collectWarnings, down, withQueue } from '../testing/job-scene.ts';
import { advance } from './group-moves.ts';
import * as moves from './moves.ts';
import { TRANSITIONS, type Transition } from './table.ts';

collectWarnings();

const read = (path: string): string => readFileSync(new URL(path, import.meta.url), 'utf8');

test("the diagram in the docs has exactly the table's changes of state, without repairs", () => {
  const { reorder: _reorder, restore: _restore, ...usual } = TRANSITIONS;
  const listed = Object.values<Transition>(usual).flatMap((row) =>
    row.from.flatMap((from) => row.to.flatMap((to) => (from === to ? [] : `${from} --> ${to}`))),
  );
  const page = read('../../../docs/internals/JOBS.md').replaceAll('[*]', 'none');
  expect(page.match(/\w+ --> \w+/g)?.sort()).toEqual([...new Set(listed)].sort());
});

test('each row of the table has a function of its name', () => {
  expect(Object.keys({ ...moves, advance, replaceInLine: moves.replace })).toEqual(
    expect.arrayContaining(Object.keys(TRANSITIONS)),
  );
});

test("no file outside this folder writes a job's key", () => {
  const writes = [
    /\bmove: .*\bto:/,
    /\bput: .*keys\.(ready|line|taken|failed|cancelled|dueAt)/,
    /encode\((job|failure)\) \}/,
    /delete: (taken|place)\./,
  ];
  const writesJob = (text: string): boolean => writes.some((write) => write.test(text));
  const files = readdirSync(new URL('..', import.meta.url), { recursive: true, encoding: 'utf8' })
    .map((path) => path.replaceAll('\\', '/'))
    .filter((path) => /(?<!\.test)\.ts$/.test(path));
  expect(files.filter((path) => writesJob(read(`../${path}`))).sort()).toEqual([
    'transitions/group-moves.ts',
    'transitions/moves.ts',
  ]);
});

test('a move from a wrong state, or with a wrong field, is a bug', () => {
  const keys = new Keys('q');
  const job = { id: 'a', group: null, attempts: 0, addedMs: 0, keepMs: 1, data: 1 };
  const ready = { entry: { key: `${keys.ready}1`, modRevision: 1 }, job };
  const changes = { dueMs: 1, attempts: 0 };
  expect(() => moves.complete(keys, ready, '', 1)).toThrow('the table lacks a move');
  expect(() => moves.reschedule(keys, ready, changes, 0)).toThrow('set a field');
});

slow('fields that contradict each other after an edit stop no worker', () =>
  withQueue(async ({ clerk, work, end }) => {
    const keys = new Keys('q');
    const edits = [
      { sleep: 's', retryingStep: 't', waitsFor: ['e'], deferrals: -3 },
      { after: 'gone', deferrals: 'many', isReplaced: true },
      { dueMs: 'soon', error: 5, aloneIn: 'nobody', order: 1 },
      { dueMs: -1.5, limit: { group: 't', concurrency: 2 } },
      { limit: null },
      { limit: { concurrency: 0 } },
    ];
    const ids: string[] = [];
    for (const folder of [keys.ready, keys.dueAt(1)]) {
      for (const edit of edits) {
        const id = `${ids.length}`;
        const job = { v: 1, id, group: null, attempts: 0, addedMs: 0, keepMs: 60_000, ...edit };
        await clerk.put(folder + id, JSON.stringify(job));
        ids.push(id);
      }
    }
    await wait(
      2_000,
      work(({ id, run }) => (run === 1 ? down() : id), { concurrency: 4 }),
    );
    expect(await Promise.all(ids.map((id) => end(id)))).toEqual(ids);
  }),
);
