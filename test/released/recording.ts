import { mkdirSync, writeFileSync } from 'node:fs';
import { golden } from './releases.ts';

/** With `RECORD=COMMIT`, writes a golden file of that release from the present source. */
export function maybeRecord(name: `${string}.json`, parts: object): void {
  const commit = process.env['RECORD'];
  if (commit === undefined) return;
  mkdirSync(golden(commit, ''), { recursive: true });
  writeFileSync(golden(commit, name), oneLineEach(parts));
}

/** JSON with a line for each entry of each part. */
function oneLineEach(parts: object): string {
  const texts = Object.entries(parts).map(([part, entries]) => {
    if (typeof entries === 'string') return `${JSON.stringify(part)}: ${JSON.stringify(entries)}`;
    const lines = Object.entries(entries).map(
      ([name, value]) => `${JSON.stringify(name)}: ${JSON.stringify(value)}`,
    );
    return `${JSON.stringify(part)}: {\n${lines.join(',\n')}\n}`;
  });
  return `{\n${texts.join(',\n')}\n}\n`;
}
