import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { expect, inject, onTestFinished, test, vi } from 'vitest';
import { findFreePorts } from '../../src/cli/cluster/index.ts';

vi.setConfig({ testTimeout: 180_000 });
const NAMES = ['a', 'b', 'c'];
const PATIENT = { timeout: 60_000 };
const EXAMPLE = readFileSync(new URL('../../examples/rate-limiter.js', import.meta.url), 'utf8');
const MANUAL = readFileSync(new URL('../../docs/manual/EMBEDDING.md', import.meta.url), 'utf8');

/** Puts a program beside the compiled package, and returns the function that starts it. */
function install(program: string) {
  const cwd = mkdtempSync(join(tmpdir(), 'quorate-example-'));
  mkdirSync(join(cwd, 'node_modules'));
  symlinkSync(join(inject('quorateMain'), '../../..'), join(cwd, 'node_modules', 'quorate'));
  writeFileSync(join(cwd, 'main.mjs'), program);
  const kills: (() => Promise<unknown>)[] = [];
  onTestFinished(async () => {
    await Promise.all(kills.map((kill) => kill()));
    rmSync(cwd, { recursive: true });
  });
  return async (args: readonly string[], env: Record<string, string> = {}) => {
    const child = spawn(process.execPath, ['main.mjs', ...args], { cwd, env });
    const closed = once(child, 'close');
    const errors = child.stderr.toArray();
    const kill = async (signal: NodeJS.Signals = 'SIGKILL'): Promise<unknown> => {
      child.kill(signal);
      return (await closed)[0];
    };
    kills.push(kill);
    const lines: string[] = [];
    const output = createInterface(child.stdout).on('line', (line) => lines.push(line));
    await Promise.race([once(output, 'line'), closed]);
    if (lines.length === 0) throw new Error(`it has ended: ${(await errors).join('')}`);
    return { child, lines, kill };
  };
}

test('the rate limiter has at most 40 lines', () => {
  expect(EXAMPLE.trimEnd().split('\n').length).toBeLessThanOrEqual(40);
});

test('the rate limiter counts each answered request once, through kill -9', async () => {
  const LIMIT = 1_000_000;
  const run = install(EXAMPLE);
  const ports = await findFreePorts(3);
  const members = Object.fromEntries(NAMES.map((name, i) => [name, `127.0.0.1:${ports[i]}`]));
  const start = (name: string, limit = LIMIT) =>
    run([name, '0'], { MEMBERS: JSON.stringify(members), LIMIT: String(limit) });
  type Member = Awaited<ReturnType<typeof start>>;
  const ask = async ({ lines }: Member, key: string): Promise<string> => {
    const response = await fetch(`http://127.0.0.1:${lines[0]?.split(' ')[1]}/${key}`);
    return `${response.status} ${(await response.text()).trim()}`;
  };
  const all = await Promise.all(NAMES.map((name) => start(name)));
  await expect(start('a')).rejects.toThrow('is used by another process');

  // Each process has a caller with its own key, who asks until that process is killed.
  const callers: { answers: string[]; ended: Promise<void> }[] = [];
  const load = (member: Member): string[] => {
    const key = `caller${callers.length}`;
    const answers: string[] = [];
    const askForever = async (): Promise<void> => {
      for (;;) answers.push(await ask(member, key));
    };
    const ended = askForever().catch((error) => {
      if (!member.child.killed) answers.push(String(error));
    });
    callers.push({ answers, ended });
    return answers;
  };
  const progress = async (lists: readonly string[][]): Promise<void> => {
    for (const list of lists) {
      await expect.poll(() => list.length, PATIENT).toBeGreaterThan(list.length + 2);
    }
  };
  const live = all.map(load);
  await progress(live);
  // Every member dies once, so a leader is among them.
  for (const [i, name] of NAMES.entries()) {
    await all[i]?.kill();
    await progress(live.toSpliced(i, 1));
    all[i] = await start(name);
    live[i] = load(all[i]);
    await progress(live);
  }
  await Promise.all([...all.map(({ kill }) => kill()), ...callers.map(({ ended }) => ended)]);

  const [a, b, c] = await Promise.all([start('a'), start('b', 2), start('c', 2)]);
  const answerTo = (used: number): string => `200 ${LIMIT - used} left`;
  for (const [i, { answers }] of callers.entries()) {
    expect(answers).toEqual(answers.map((_, at) => answerTo(at + 1)));
    // The request that died with its process may have counted.
    const possible = [answerTo(answers.length + 1), answerTo(answers.length + 2)];
    expect(possible).toContain(await ask(a, `caller${i}`));
  }
  const limited = [await ask(b, 'alice'), await ask(c, 'alice'), await ask(b, 'alice')];
  expect(limited).toEqual(['200 1 left', '200 0 left', '429 0 left']);
});

test('the programs of EMBEDDING.md run, and a closed replica lets its process end', async () => {
  const [server = '', counter = ''] = MANUAL.match(/(?<=```js\n).*?(?=```)/gs) ?? [];
  expect((await install(server)([])).lines).toEqual(['hello']);
  const ports = await findFreePorts(3);
  const run = install(counter.replace(/:700(\d)/g, (_, digit) => `:${ports[digit - 1]}`));
  const all = await Promise.all(NAMES.map((name) => run([name])));
  expect(all.map(({ lines }) => lines[0]).sort()).toEqual([1, 2, 3].map((n) => `my number: ${n}`));
  await expect.poll(() => all.map(({ lines }) => lines.length), PATIENT).toEqual([2, 2, 2]);
  expect(all.map(({ lines }) => lines[1])).toContain('the count: 3');
  expect(await Promise.all(all.map(({ kill }) => kill('SIGINT')))).toEqual([0, 0, 0]);
});
