/** A frame of Node, or of Quorate as an installed package. */
const LIBRARY_FRAME = /[ (]node:|\((<anonymous>|index \d+)\)$|node_modules\/quorate(-client)?\//;
/** Elsewhere, a frame of the queue shows the folder of Quorate's modules. */
const QUEUE_FRAME =
  /\/[^/\n]*\/(?:src|dist)\/(?=jobs\/worker\/run\.|jobs\/steps\/step-|recipes\/queue\/|esm\/own-recipes\.)/;
/** The stacks that older releases have stored name `recipes/`. */
const OWN_FOLDERS = [
  ...['producer', 'records', 'room', 'run', 'steps', 'worker'].map((layer) => `jobs/${layer}/`),
  ...['work/', 'recipes/queue/', 'recipes/runner.'],
  ...['client/', 'io/', 'lib/', 'esm/'],
];

export interface StackPart {
  readonly isFolded: boolean;
  readonly lines: string[];
}

/** Divides a stack into runs of the application's lines and runs of library frames. */
export function partsOfStack(stack: string): StackPart[] {
  const parts: StackPart[] = [];
  const root = QUEUE_FRAME.exec(stack.replaceAll('\\', '/'))?.[0];
  const isOfLibrary = (frame: string): boolean =>
    LIBRARY_FRAME.test(frame) ||
    (root !== undefined && OWN_FOLDERS.some((folder) => frame.includes(root + folder)));
  for (const line of stack.split('\n')) {
    const isFolded = /^\s+at /.test(line) && isOfLibrary(line.replaceAll('\\', '/'));
    const last = parts.at(-1);
    if (last?.isFolded === isFolded) last.lines.push(line);
    else parts.push({ isFolded, lines: [line] });
  }
  return parts;
}
