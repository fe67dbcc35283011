/*
 * `quorate` and `quorate-client` hold the same client and recipes. Two copies in one process would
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
 * name from this file. `quorate` never takes an earlier copy of itself: a test that resets its
 * modules expects new ones.
 * @param {Part} own
 * @param {object} exports
 * @returns {object}
 */
function chosenCopy(own, exports) {
  const key = Symbol.for('quorate.parts');
  globalThis[key] ??= new Map();
  const others = [...globalThis[key].values()].filter(
    ({ name, part }) => part === own.part && (name !== 'quorate' || own.name !== 'quorate'),
  );
  const chosen = others.find(({ build }) => build === own.build)?.exports ?? exports;
  const other = others.find(({ version }) => version !== own.version);
  if (other !== undefined && own.part === 'client') {
    const both = `${other.name} ${other.version} and ${own.name} ${own.version}`;
    const risk = "do not know of each other's locks and transactions";
    const options = { type: 'QuorateWarning', code: 'QUORATE_MIXED_VERSIONS' };
    process.emitWarning(`${both} ${risk}; install the same version of both`, options);
  }
  globalThis[key].set(`${own.name} ${own.build} ${own.part}`, { ...own, exports: chosen });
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
