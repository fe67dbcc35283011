import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

const RELATIVE_IMPORT = /(?:from |import[ (])['"](\.[^'"]+)['"]/g;

/**
 * The declaration files that the entries of a package reach, with the entries' own.
 * @param {Record<string, string | { types: { default: string } }>} exports As in package.json.
 * @returns {Set<string>} Paths below the current directory.
 */
export function declarationsOf(exports) {
  const reachable = new Set(
    Object.values(exports).flatMap(({ types }) => (types === undefined ? [] : join(types.default))),
  );
  for (const file of reachable) {
    for (const [, path] of readFileSync(file, 'utf8').matchAll(RELATIVE_IMPORT)) {
      reachable.add(join(dirname(file), path.replace(/\.(c?)[jt]s$/, '.d.$1ts')));
    }
  }
  return reachable;
}
