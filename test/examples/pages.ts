import { readdirSync, readFileSync } from 'node:fs';

const ROOT = new URL('../../', import.meta.url);

/** The pages for users, by their paths in the repository. */
export const PAGES: readonly string[] = [
  'README.md',
  ...['docs/manual', 'docs/reference'].flatMap((folder) =>
    readdirSync(new URL(folder, ROOT)).map((name) => `${folder}/${name}`),
  ),
];

/** The page's code blocks in these languages, in order. */
export function blocksOf(page: string, ...languages: readonly string[]): string[] {
  const text = readFileSync(new URL(page, ROOT), 'utf8');
  return [...text.matchAll(/^```(\w*)\n(.*?)^```$/gms)]
    .filter(([, language = '']) => languages.includes(language))
    .map(([, , block = '']) => block);
}

/** The examples for the clerk build on each other. The login stands alone. */
export function clerkExamples(): { readonly story: string; readonly login: string } {
  const manual = blocksOf('docs/manual/CLIENT.md', 'js', 'ts');
  const login = manual.pop() ?? '';
  const story = [...manual, ...blocksOf('docs/reference/CLERK.md', 'js', 'ts')].join('\n');
  return { story, login };
}

/** The page's programs, for a cluster at these endpoints. */
export function programsFor(page: string, endpoints: string): string[] {
  return blocksOf(page, 'js').map((block) =>
    block.replace(/'127\.0\.0\.1:2379.*?'/, `'${endpoints}'`),
  );
}

/** The queue of the README, for a cluster at these endpoints. */
export function readmeQueue(endpoints: string): string {
  return programsFor('README.md', endpoints).find((block) => block.includes('payments.work')) ?? '';
}

/** The simulated test of the README. */
export function readmeSimulation(): string {
  return blocksOf('README.md', 'js').find((block) => block.includes('quorate/sim')) ?? '';
}
