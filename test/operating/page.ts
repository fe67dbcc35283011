import { readFileSync } from 'node:fs';

/** A second-level section of docs/manual/OPERATING.md, or its introduction. */
export interface Section {
  readonly heading: string;
  /** The code blocks of a shell, in order. */
  readonly blocks: readonly string[];
}

export const PAGE = readFileSync(
  new URL('../../docs/manual/OPERATING.md', import.meta.url),
  'utf8',
);

export const SECTIONS: readonly Section[] = PAGE.split(/^## /m).map((text) => ({
  heading: (text.split('\n')[0] ?? '').replace('# ', ''),
  blocks: [...text.matchAll(/^```sh\n(.*?)^```$/gms)].map(([, block = '']) => block),
}));

/** All headings, of every level. */
export const HEADINGS: readonly string[] = [...PAGE.matchAll(/^#+ (.+)$/gm)].map(
  ([, heading = '']) => heading,
);
