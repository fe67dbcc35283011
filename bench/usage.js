/** Checks of a benchmark's arguments. */
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';

/** A mistake in the command. It is printed as one line, and the exit code is 2. */
export class UsageError extends Error {}

/** @param {string} flag @param {string} text @returns {number} */
export function countOf(flag, text) {
  if (/^[1-9]\d{0,5}$/.test(text)) return Number(text);
  throw new UsageError(`${flag} is '${text}', but must be a whole number from 1 to 999999`);
}

/** @param {string} [path] @returns {string} the absolute path of a build, by default this one */
export function distOf(path = fileURLToPath(new URL('../dist', import.meta.url))) {
  if (existsSync(join(path, 'cli/main.js'))) return resolve(path);
  throw new UsageError(`${path} has no cli/main.js: run npm run build, or correct --dist`);
}
