/** Frames of Node, and of Quorate as a package or as a checkout. */
const LIBRARY_FRAME =
  /[ (]node:|\((<anonymous>|index \d+)\)$|node_modules\/quorate\/|\/(src|dist)\/(recipes\/(queue\/worker\/|runner\.)|client\/(atomically\.|attempt\.|telemetry\.|coordination\/))/;

export interface StackPart {
  readonly isFolded: boolean;
  readonly lines: string[];
}

/** Divides a stack into runs of the application's lines and runs of library frames. */
export function partsOfStack(stack: string): StackPart[] {
  const parts: StackPart[] = [];
  for (const line of stack.split('\n')) {
    const isFolded = /^\s+at /.test(line) && LIBRARY_FRAME.test(line.replaceAll('\\', '/'));
    const last = parts.at(-1);
    if (last?.isFolded === isFolded) last.lines.push(line);
    else parts.push({ isFolded, lines: [line] });
  }
  return parts;
}
