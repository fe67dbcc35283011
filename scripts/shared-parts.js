/*
 * `quorate`, `quorate-client` and an application's bundle hold the same client. Two copies would
 * not know of each other's locks and transactions. So a small module stands before each part of
 * the bundle, and exports the copy that was loaded first.
 */
import { basename } from 'node:path';

/**
 * @typedef {object} Part
 * @property {string} name The package.
 * @property {string} version
 * @property {string} build A hash of the bundle. Only equal builds fit together.
 * @property {string} part
 */

/**
 * Returns the exports of the copy to use. Its text is copied into the package, so it must use no
 * name from this file.
 * @param {Part} own
 * @param {object} exports
 * @returns {object}
 */
function chosenCopy(own, exports) {
  // Test runners report a property of `globalThis` as a leak. `Symbol` may be frozen.
  const key = Symbol.for('quorate.parts');
  const parts = Symbol[key] ?? new Map();
  Reflect.set(Symbol, key, parts);
  // The stack names this file in every format, and also inside an application's bundle.
  const { stackTraceLimit } = Error;
  Reflect.set(Error, 'stackTraceLimit', 1);
  const place = String(new Error().stack).split('\n')[1];
  Reflect.set(Error, 'stackTraceLimit', stackTraceLimit);
  const isBundled = !/[\\/]part-\w+\.c?js\b/.test(place);
  const loaded = parts.get(own.part) ?? [];
  // A file loads twice only after a test has reset its modules, and then expects new ones.
  const others = loaded.some((copy) => copy.place === place) ? [] : loaded;
  // A simulation knows our code by its path, so an installed copy never uses that of a bundle.
  const fits = (copy) => copy.build === own.build && (isBundled || !copy.isBundled);
  const chosen = others.findLast(fits)?.exports ?? exports;
  const other = others.find(({ version }) => version !== own.version);
  if (other !== undefined && own.part === 'client') {
    const both = `${other.name} ${other.version} and ${own.name} ${own.version}`;
    const risk = "do not know of each other's locks and transactions";
    const options = { type: 'QuorateWarning', code: 'QUORATE_MIXED_VERSIONS' };
    process.emitWarning(`${both} ${risk}; install the same version of both`, options);
  }
  parts.set(own.part, [...others, { ...own, place, isBundled, exports: chosen }]);
  return chosen;
}

/**
 * The text of the module that stands before the file `own`, which exports `names`.
 * @param {Part} part
 * @param {{ format: 'esm' | 'cjs', own: string, names: readonly string[] }} file
 * @returns {string}
 */
export function sharingModule(part, { format, own, names }) {
  const path = JSON.stringify(`./${basename(own)}`);
  const chosen = `chosenCopy(${JSON.stringify(part)}, own)`;
  const lines =
    format === 'cjs'
      ? ["'use strict';", `const own = require(${path});`, `module.exports = ${chosen};`]
      : [`import * as own from ${path};`, `export const { ${names.join(', ')} } = ${chosen};`];
  return `${lines.join('\n')}\n\n${chosenCopy}\n`;
}
