import { execFile } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const run = promisify(execFile);

/**
 * Compiles a released commit into `directory` with the packages that are installed here; returns
 * the path of its `quorate` command.
 * @throws Error when this clone does not have the commit, or a package that the commit needs.
 */
export async function buildReleased(commit: string, directory: string): Promise<string> {
  const git = (...args: string[]) => run('git', args, { cwd: ROOT });
  try {
    await git('cat-file', '-e', `${commit}^{commit}`);
  } catch (cause) {
    const advice = 'if it is shallow, run `git fetch --unshallow`';
    throw new Error(`this clone lacks the released commit ${commit}: ${advice}`, { cause });
  }
  const archive = join(directory, 'source.tar');
  await git('archive', '--output', archive, commit);
  const source = join(directory, 'released');
  mkdirSync(source);
  await run('tar', ['-xf', archive, '-C', source]);
  checkPackages(commit, source);
  linkPackages(source);
  const tsc = join(ROOT, 'node_modules', 'typescript', 'bin', 'tsc');
  const noTypes = ['--noCheck', '--declaration', 'false', '--declarationDir', 'null'];
  await run(process.execPath, [tsc, '-p', 'tsconfig.build.json', ...noTypes], { cwd: source });
  await run(process.execPath, [join(source, 'scripts', 'bundle.js')], { cwd: source });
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

/** A missing package would show only as a member that fails to start, or fails much later. */
function checkPackages(commit: string, source: string): void {
  const { dependencies } = JSON.parse(readFileSync(join(source, 'package.json'), 'utf8'));
  const isMissing = (name: string): boolean => !existsSync(join(ROOT, 'node_modules', name));
  const missing = Object.keys(dependencies).filter(isMissing);
  if (missing.length === 0) return;
  throw new Error(`release ${commit} needs ${missing.join(', ')}: keep them in devDependencies`);
}

function linkPackages(directory: string): void {
  symlinkSync(join(ROOT, 'node_modules'), join(directory, 'node_modules'));
}
