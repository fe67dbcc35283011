import { readFileSync } from 'node:fs';
import { compileFunction } from 'node:vm';
import ts from 'typescript';
import { expect, test } from 'vitest';
import * as quorate from '../src/client/index.ts';
import { startServer } from '../src/server/index.ts';

const PAGE = readFileSync(new URL('../docs/manual/CLIENT.md', import.meta.url), 'utf8');

test('the examples of docs/manual/CLIENT.md give the results that stand beside them', async () => {
  const urls = ['http://127.0.0.1:0'];
  await using member = await startServer({
    dataDir: { memory: true },
    listenClientUrls: urls,
    listenPeerUrls: urls,
  });
  // test/login.test.ts runs the rest.
  const page = PAGE.slice(0, PAGE.indexOf('\n## Log in'));
  const code = Array.from(page.matchAll(/```[jt]s\n(.*?)```/gs), ([, block]) => block)
    .join('\n')
    .replaceAll(/^import (.*) from 'quorate';$/gm, 'const $1 = quorate;')
    .replaceAll('127.0.0.1:2379', member.clientUrls.join())
    .replaceAll(/^(.*); \/\/ → (.*)$/gm, 'expect([$1]).toMatchObject([$2]);');
  expect.assertions(PAGE.split('// →').length - 1);
  const script = ts.transpile(code, { target: ts.ScriptTarget.ES2022 });
  const run = compileFunction(`return (async () => {${script}})()`, [
    'quorate',
    'expect',
    'console',
  ]);
  await run(quorate, expect, { log: () => undefined });
});

test('docs/manual/CLIENT.md names every export and every method', () => {
  const names = [...Object.keys(quorate), ...Object.getOwnPropertyNames(quorate.Clerk.prototype)];
  const missing = names.filter((name) => !new RegExp(`(\`|new )${name}[(.\`]`).test(PAGE));
  expect(missing).toEqual(['constructor']);
});
