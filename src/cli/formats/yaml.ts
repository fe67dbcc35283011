import { isAlias, isScalar, isSeq, type ParsedNode, parseDocument, type YAMLMap } from 'yaml';
import { safeJson } from '../data/shown.ts';
import { FORMAT_LIMITS } from './limits.ts';
import { lineFinder, wholeText } from './lines.ts';
import { Nesting } from './nesting.ts';
import { expectPlain, Fault, type Format, settingOf } from './row.ts';
import { addField, expectDepth, type Fields, Flattening, type Tree, tooDeep } from './tree.ts';

const JSON_LITERAL = /^(true|false|null|-?(0|[1-9]\d*)(\.\d+)?([eE][+-]?\d+)?)$/;
/** Tags that leave a value's text as it is. */
const PLAIN_TAG = /^tag:yaml.org,2002:(str|int|float|bool|null|timestamp|map|seq)$/;
/** YAML finds a longer name only after a question mark. */
const NAME_LENGTH_MAX = 1_000;

export const YAML: Format = {
  fileName: /\.ya?ml$/i,
  async *read(chunks, prefix) {
    const tree = parseYaml(await wholeText(chunks, FORMAT_LIMITS.fileBytesMax.yaml));
    if (tree !== null) yield* new Flattening().rowsOf(tree, prefix);
  },
  writer({ prefix }) {
    const nesting = new Nesting();
    return {
      begin: '',
      add(item) {
        const { name, text } = settingOf(prefix, item);
        const { depth, opens, leaf } = nesting.moveTo(name);
        const names = [...opens, leaf].map(scalarOf).map((each, at) => {
          const indent = '  '.repeat(depth + at);
          return `${indent}${each.length > NAME_LENGTH_MAX ? `? ${each}\n${indent}` : each}:`;
        });
        return `${names.join('\n')} ${scalarOf(text)}\n`;
      },
      end: (keys) => (keys === 0 ? '{}\n' : ''),
    };
  },
};

/** Quotes all text that a reader of YAML 1.1 or 1.2 could take for something else. */
function scalarOf(text: string): string {
  const isPlain =
    /^[a-z/][\w./-]*$/i.test(text) && !/^(y|n|yes|no|on|off|true|false|null|e-?\d+)$/i.test(text);
  return isPlain ? text : safeJson(text);
}

/** Null for a file with only comments. */
function parseYaml(text: string): Tree | null {
  const lineAt = lineFinder(text);
  try {
    // This schema leaves `no` and `1.10` as they are.
    const options = { schema: 'failsafe', uniqueKeys: false, prettyErrors: false };
    const { contents, errors } = parseDocument(text, options);
    const [first] = errors;
    if (first === undefined) return contents && new Reading(text, lineAt).treeOf(contents, 0);
    const line = lineAt(first.pos[0]);
    if (first.code === 'RESOURCE_EXHAUSTION') throw tooDeep(line);
    if (first.code === 'MULTIPLE_DOCS') throw new Fault(line, 'begins a second document; keep one');
    if (text.split('\n')[line - 1]?.includes('\u00a0')) {
      throw new Fault(line, 'is not YAML, and has a no-break space; use a plain one');
    }
    throw new Fault(line, `is not YAML: ${first.message.replace(/: .*/s, '').slice(0, 200)}`);
  } catch (error) {
    // The parser is recursive.
    throw error instanceof RangeError ? tooDeep(1) : error;
  }
}

class Reading {
  readonly #text: string;
  readonly #lineAt: (offset: number) => number;
  /** Only finished nodes, so an alias cannot make a cycle. */
  readonly #anchors = new Map<string, Tree>();
  #merged = 0;

  constructor(text: string, lineAt: (offset: number) => number) {
    this.#text = text;
    this.#lineAt = lineAt;
  }

  treeOf(node: ParsedNode, depth: number): Tree {
    const line = this.#lineAt(node.range[0]);
    expectDepth(depth, line);
    if (isAlias(node)) {
      const found = this.#anchors.get(node.source);
      if (found !== undefined) return found;
      throw new Fault(
        line,
        'has an alias without an earlier anchor; quote text that begins with *',
      );
    }
    if (node.tag !== undefined && !PLAIN_TAG.test(node.tag)) {
      throw new Fault(line, 'has a tag that is not supported; quote text that begins with !');
    }
    let tree: Tree;
    if (isScalar(node)) {
      const text = node.source;
      const isPlain = node.type === 'PLAIN' && node.tag?.endsWith(':str') !== true;
      if (isPlain) expectPlain(text, line);
      if (isPlain && /^(-|\S+:)\u00a0/.test(text)) {
        throw new Fault(line, 'has a no-break space after : or -; use a plain one, or quotes');
      }
      if (isPlain && text === '' && node.anchor !== undefined) {
        throw new Fault(line, 'has an anchor without a value; quote text that begins with &');
      }
      if (isPlain && text === '' && /^#[^\s#]/.test(this.#text.slice(node.range[0]))) {
        throw new Fault(
          line,
          'has a comment where its value belongs; quote text that begins with #',
        );
      }
      tree = { type: isPlain && JSON_LITERAL.test(text) ? 'literal' : 'text', text };
    } else if (isSeq(node)) {
      tree = { type: 'list', items: node.items.map((item) => this.treeOf(item, depth + 1)) };
    } else {
      tree = { type: 'map', fields: this.#fieldsOf(node, depth + 1) };
    }
    if (node.anchor !== undefined) this.#anchors.set(node.anchor, tree);
    return tree;
  }

  #fieldsOf({ items }: YAMLMap.Parsed, depth: number): Fields {
    const fields: Fields = new Map();
    const merges: Fields = new Map();
    for (const { key, value } of items) {
      const line = this.#lineAt(key.range[0]);
      const name = this.treeOf(key, depth);
      if (!('text' in name) || value === null) {
        throw new Fault(line, 'is not `name: value`; quote text that begins with {');
      }
      const isMerge = isScalar(key) && key.type === 'PLAIN' && name.text === '<<';
      addField(isMerge ? merges : fields, name.text, this.treeOf(value, depth), line);
    }
    for (const { value, line } of merges.values()) {
      for (const each of value.type === 'list' ? value.items : [value]) {
        this.#merge(fields, each, line);
      }
    }
    return fields;
  }

  /** The map's own names win, and then the earlier source. */
  #merge(fields: Fields, source: Tree, line: number): void {
    if (source.type !== 'map') throw new Fault(line, '<< needs a map, or a list of maps');
    this.#merged += 1 + source.fields.size;
    if (this.#merged > FORMAT_LIMITS.mergedMax) {
      throw new Fault(line, `the file merges more than ${FORMAT_LIMITS.mergedMax} names`);
    }
    for (const [name, field] of source.fields) if (!fields.has(name)) fields.set(name, field);
  }
}
