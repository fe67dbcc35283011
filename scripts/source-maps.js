// Source maps of the bundles. They point into the checkout, so the packages leave them out.
import { basename } from 'node:path';

/** Output options of the bundler, for files that go into `dir`. */
export function mapOptions(dir) {
  return { dir, sourcemap: 'hidden', sourcemapExcludeSources: true };
}

/** A file that links to its map, and that map. Both are pairs of path and text. */
export function withMap(path, code, map) {
  if (!map) return [[path, code]];
  return [
    [path, `${code}\n//# sourceMappingURL=${basename(path)}.map\n`],
    [`${path}.map`, map.toString()],
  ];
}

export function withoutLink(code) {
  return code.replace(/^\/\/# sourceMappingURL=.*\n?/m, '');
}
