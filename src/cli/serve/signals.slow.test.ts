import { execFile } from 'node:child_process';
import { expect, inject, test } from 'vitest';

// These tests need POSIX: Windows cannot send these signals.

/** A process with the handlers of the command; it sends itself every signal, then says so. */
const PROGRAM = `
const [{ processHost }, { heedSignals }] = await Promise.all([import(HOST), import(SIGNALS)]);
processHost();
const lines = [];
const gone = heedSignals({ info: (line) => lines.push(line) }, process.argv[1] === 'terminal');
for (const name of ['SIGUSR1', 'SIGUSR2', 'SIGHUP']) process.kill(process.pid, name);
const timer = setInterval(() => {
  if (lines.length + Number(gone.aborted) < 3) return;
  clearInterval(timer);
  console.log(JSON.stringify({ lines, gone: gone.aborted }));
}, 1);
`;

function run(mode: 'service' | 'terminal'): Promise<{ stdout: string; stderr: string }> {
  const main = inject('quorateMain');
  const at = (name: string): string => JSON.stringify(main.replace('main.js', name));
  const text = PROGRAM.replace('HOST', at('host.js')).replace('SIGNALS', at('serve/signals.js'));
  return new Promise((resolve, reject) => {
    const args = ['--input-type=module', '-e', text, mode];
    execFile(process.execPath, args, (error, stdout, stderr) =>
      error === null ? resolve({ stdout, stderr }) : reject(error),
    );
  });
}

test('no request to reload ends a member or opens a debugger', async () => {
  const { stdout, stderr } = await run('service');
  expect(stderr).toBe('');
  const { lines, gone } = JSON.parse(stdout) as { lines: string[]; gone: boolean };
  expect(lines.map((line) => line.split(':')[0]).sort()).toEqual(['SIGHUP', 'SIGUSR1', 'SIGUSR2']);
  expect(gone).toBe(false);
});

test('the end of its terminal stops a member', async () => {
  expect(JSON.parse((await run('terminal')).stdout)).toMatchObject({ gone: true });
});
