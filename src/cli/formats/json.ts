import { type Node, type ParseError, parseTree, printParseErrorCode } from 'jsonc-parser';
import { safeJson } from '../data/shown.ts';
import { FORMAT_LIMITS } from './limits.ts';
import { lineFinder, wholeText } from './lines.ts';
import { Nesting } from './nesting.ts';
import { Fault, type Format, settingOf } from './row.ts';
import { addField, expectDepth, type Fields, Flattening, type Tree, tooDeep } from './tree.ts';

export const PLAIN_JSON: Format = {
  fileName: /\.jsonc?$/i,
  async *read(chunks, prefix) {
    const text = await wholeText(chunks, FORMAT_LIMITS.fileBytesMax.json);
    yield* new Flattening().rowsOf(parseJson(text, 1), prefix);
  },
  writer({ prefix }) {
    const nesting = new Nesting();
    const lineAt = (depth: number): string => `\n${'  '.repeat(depth + 1)}`;
    const closing = (depth: number, length: number): string =>
      Array.from({ length }, (_, at) => `${lineAt(depth + length - 1 - at)}}`).join('');
    let comma = '';
    return {
      begin: '{',
      add(item) {
        const { name, text } = settingOf(prefix, item);
        const { depth, closes, opens, leaf } = nesting.moveTo(name);
        const names = [...opens, leaf].map(
          (each, at) => `${lineAt(depth + at)}${safeJson(each)}: `,
        );
        const piece = `${closing(depth, closes)}${comma}${names.join('{')}${safeJson(text)}`;
        comma = ',';
        return piece;
      },
      end: () => `${closing(0, nesting.depth)}\n}\n`,
    };
  },
};

/** Reads JSON, which may have comments and trailing commas. @throws Fault */
export function parseJson(text: string, firstLine: number): Tree {
  const lineAt = lineFinder(text, firstLine);
  const errors: ParseError[] = [];
  let root: Node | undefined;
  try {
    root = parseTree(text, errors, { allowTrailingComma: true });
  } catch (error) {
    // The parser is recursive.
    throw error instanceof RangeError ? tooDeep(firstLine) : error;
  }
  const [first] = errors;
  if (first !== undefined) throw new Fault(lineAt(first.offset), problemOf(text, first));
  const treeOf = ({ type, offset, length, value, children = [] }: Node, depth: number): Tree => {
    expectDepth(depth, lineAt(offset));
    if (type === 'string') return { type: 'text', text: value };
    if (type === 'array') {
      return { type: 'list', items: children.map((child) => treeOf(child, depth + 1)) };
    }
    if (type !== 'object') return { type: 'literal', text: text.slice(offset, offset + length) };
    const fields: Fields = new Map();
    for (const property of children) {
      const [name, inner] = property.children as [Node, Node];
      const line = lineAt(name.offset);
      addField(fields, name.value, treeOf(inner, depth + 1), line);
    }
    return { type: 'map', fields };
  };
  return treeOf(root as Node, 0);
}

function problemOf(text: string, { error, offset }: ParseError): string {
  const code = printParseErrorCode(error);
  const found = text.charAt(offset);
  if (found === '') return 'the JSON ends too early';
  if (/['“”„‘’]/.test(found)) return 'JSON needs straight double quotes';
  if (/[\p{Z}\p{Cf}]/u.test(found)) return 'has a no-break space or an invisible character';
  if (code === 'EndOfFileExpected') return 'more follows the JSON value; see --format';
  const column = offset - text.lastIndexOf('\n', offset);
  return `is not JSON: ${code.replace(/\B[A-Z]/g, ' $&').toLowerCase()} in column ${column}`;
}
