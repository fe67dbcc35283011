import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import ts from 'typescript';
import { expect, test } from 'vitest';
import { ENTRIES } from '../released/exports.ts';

const ROOT = new URL('../../', import.meta.url);

function blocksOf(page: string): string[] {
  const text = readFileSync(new URL(page, ROOT), 'utf8');
  return Array.from(text.matchAll(/```[jt]s\n(.*?)```/gs), ([, block = '']) => block);
}

test('the examples for the clerk compile under `strict`', () => {
  const client = blocksOf('docs/manual/CLIENT.md');
  const programs = [
    // These build on each other. The last one stands alone.
    client.slice(0, -1).join('\n'),
    ...client.slice(-1),
    ...['README.md', 'docs/reference/CLERK-ON-ETCD.md'].flatMap(blocksOf),
    ...blocksOf('docs/manual/EMBEDDING.md').slice(0, 1),
  ];
  const files = new Map(
    programs.map((text, at) => [fileURLToPath(new URL(`example-${at}.ts`, ROOT)), text]),
  );
  const options: ts.CompilerOptions = {
    strict: true,
    noEmit: true,
    allowImportingTsExtensions: true,
    target: ts.ScriptTarget.ES2023,
    module: ts.ModuleKind.NodeNext,
    lib: ['lib.es2023.d.ts'],
    types: ['node'],
    paths: Object.fromEntries([...ENTRIES].map(([name, file]) => [name, [fileURLToPath(file)]])),
  };
  const host = ts.createCompilerHost(options);
  host.readFile = (path) => files.get(path) ?? ts.sys.readFile(path);
  const program = ts.createProgram([...files.keys()], options, host);
  const problems = [...files.keys()].flatMap((path) => {
    const file = program.getSourceFile(path);
    expect(file?.text).toBe(files.get(path));
    return [...program.getSyntacticDiagnostics(file), ...program.getSemanticDiagnostics(file)];
  });
  expect(ts.formatDiagnostics(problems, host)).toBe('');
});
