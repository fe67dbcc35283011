/** Turns code blocks of the manual into functions, so that the day runs what the manual prints. */
import { readFileSync } from 'node:fs';
import { compileFunction } from 'node:vm';

/**
 * Finds the first block of a page that holds `marker`. Its imports and its free names become the
 * properties of the function's argument.
 * @param {string} page @param {string} marker
 * @param {object} changes
 * @param {string} [changes.from] The code before this text is left out.
 * @param {string} [changes.to] The code from this text on is left out.
 * @param {Record<string, string>} [changes.replace] New texts, by the printed ones.
 * @param {string} [changes.returns] An expression.
 * @returns {(names: object) => Promise<unknown>}
 * @throws Error if the page lacks one of these texts.
 */
export function example(page, marker, { from, to, replace = {}, returns = '' }) {
  const text = readFileSync(new URL(`../../docs/manual/${page}`, import.meta.url), 'utf8');
  const blocks = Array.from(text.matchAll(/^```js\n(.*?)^```$/gms), ([, block = '']) => block);
  let code = blocks.find((block) => block.includes(marker)) ?? '';
  /** @param {string} part */
  const indexOf = (part) => {
    if (code.includes(part)) return code.indexOf(part);
    throw new Error(`no example of ${page} has ${part}: adapt bench/day/application.js`);
  };
  indexOf(marker);
  code = code.slice(from === undefined ? 0 : indexOf(from), to === undefined ? to : indexOf(to));
  for (const [printed, used] of Object.entries(replace)) {
    indexOf(printed);
    code = code.replaceAll(printed, used);
  }
  const body = `${code.replace(/^import .*$/gm, '')}\nreturn ${returns};`;
  const source = `with (names) return (async () => { 'use strict'; ${body} })();`;
  const compiled = compileFunction(source, ['names'], { filename: `${page}: ${marker}` });
  return (names) => compiled(names);
}
