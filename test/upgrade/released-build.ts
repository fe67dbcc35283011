import { execFile } from 'node:child_process';
import { cpSync, mkdirSync, symlinkSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

/** The released build. Its members run beside ours during an upgrade. */
export const RELEASED = '9c962d3';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const run = promisify(execFile);

/**
 * Compiles the released commit into `directory` with the packages that are installed here; returns
 * the path of its `quorate` command.
 * @throws Error when this clone does not have the commit.
 */
export async function buildReleased(directory: string): Promise<string> {
  const git = (...args: string[]) => run('git', args, { cwd: ROOT });
  try {
    await git('cat-file', '-e', `${RELEASED}^{commit}`);
  } catch (cause) {
    const advice = 'if it is shallow, run `git fetch --unshallow`';
    throw new Error(`this clone lacks the released commit ${RELEASED}: ${advice}`, { cause });
  }
  const archive = join(directory, 'source.tar');
  await git('archive', '--output', archive, RELEASED);
  const source = join(directory, 'released');
  mkdirSync(source);
  await run('tar', ['-xf', archive, '-C', source]);
  linkPackages(source);
  const tsc = join(ROOT, 'node_modules', 'typescript', 'bin', 'tsc');
  const flags = ['-p', 'tsconfig.build.json', '--noCheck', '--declaration', 'false'];
  await run(process.execPath, [tsc, ...flags], { cwd: source });
  return join(source, 'dist', 'cli', 'main.js');
}

/**
 * Copies this build into `directory`, so recompiling does not affect restarted members. `main` is
 * its `quorate` command. Returns the path of the copy.
 */
export function copyPresent(main: string, directory: string): string {
  const copy = join(directory, 'present');
  cpSync(join(dirname(main), '..', '..'), copy, { recursive: true });
  linkPackages(copy);
  return join(copy, 'dist', 'cli', 'main.js');
}

function linkPackages(directory: string): void {
  symlinkSync(join(ROOT, 'node_modules'), join(directory, 'node_modules'));
}
