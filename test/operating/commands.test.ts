import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { eventually } from '../../src/cli/testing/process.ts';
import { Machines, type Result } from './machines.ts';
import { blocksOf, SECTIONS, WITH_BUCKET } from './page.ts';

/*
 * Every command of OPERATING.md and BACKUP.md runs, from the pages' own code blocks. machines.ts
 * says how.
 */

const INTRODUCTION = 'Operating a cluster';
const START = 'Start a cluster';
const [B, C] = ['10.0.0.2', '10.0.0.3'];

interface Chapter {
  readonly heading: string;
  /** Sets up the situation that the heading describes. Default: nothing. */
  readonly before?: () => Promise<void>;
  /** The expected members afterwards. Default: a, b and c. */
  readonly members?: readonly string[];
}

/** Each list is the life of one cluster, which begins with "Start a cluster". */
const LIVES: readonly (readonly Chapter[])[] = [
  [
    { heading: INTRODUCTION },
    { heading: 'Upgrade' },
    { heading: 'One member is lost', before: () => machines.lose(C, { withData: false }) },
    { heading: 'One member is lost', before: () => machines.lose(C, { withData: true }) },
    { heading: 'Monitoring' },
    {
      heading: 'Replace a member',
      before: () => machines.lose(C, { withData: true }),
      members: ['a', 'b', 'd'],
    },
  ],
  [
    { heading: 'Take a backup' },
    { heading: 'Restore a backup' },
    { heading: 'Grow from three members to five' },
  ],
  [{ heading: 'Move a member' }],
  [
    {
      heading: 'The majority is lost',
      before: async () => {
        for (const host of [B, C]) await machines.lose(host, { withData: true });
      },
    },
  ],
];

let root: string;
let machines: Machines;

beforeEach(async () => {
  root = mkdtempSync(join(tmpdir(), 'quorate-operating-'));
  machines = await Machines.create(root);
});

afterEach(async () => {
  await machines.close();
  rmSync(root, { recursive: true });
});

async function runAll(blocks: readonly string[]): Promise<void> {
  for (const block of blocks) {
    for (const result of await machines.run(block)) expectSuccess(result);
  }
}

/** `doctor` may exit with 1, because it runs while something is wrong. */
function expectSuccess({ command, code, output, errors }: Result): void {
  const codes = command.startsWith('quorate doctor') ? [0, 1] : [0];
  expect(codes, `${command}\n${output}${errors}`).toContain(code);
  expect(errors, command).toBe('');
}

interface Report {
  readonly problems: readonly { readonly kind: string }[];
  readonly members: readonly { readonly name: string }[];
}

/** Waits until the doctor finds nothing but disks that are busy with other tests. */
async function healthyMembers(): Promise<readonly string[]> {
  let last = '';
  const find = async (): Promise<readonly string[] | null> => {
    const [result] = await machines.run('quorate doctor -w json');
    last = result?.output ?? '';
    const { problems, members } = JSON.parse(last) as Report;
    const isWell = problems.every(({ kind }) => kind.startsWith('disk-'));
    return isWell ? members.map(({ name }) => name).toSorted() : null;
  };
  return await eventually('all is well', 30_000, find).catch((cause: unknown) => {
    throw new Error(`not healthy: ${last}`, { cause });
  });
}

test('each section with commands has its place in a life', () => {
  const headings = SECTIONS.filter(({ blocks }) => blocks.length > 0).map(({ heading }) => heading);
  const run = [...new Set([START, ...LIVES.flat().map(({ heading }) => heading)])];
  expect([...run, ...Object.values(WITH_BUCKET)].sort()).toEqual(headings.toSorted());
});

test.each(LIVES.map((life) => [life.map(({ heading }) => heading).join(', '), life] as const))(
  'the commands work: %s',
  async (_, life) => {
    // The first line says where the cluster is.
    await machines.run(blocksOf(INTRODUCTION)[0]?.split('\n')[0] ?? '');
    await runAll(blocksOf(START));
    await runAll(['quorate put kept forever']);
    for (const { heading, before, members = ['a', 'b', 'c'] } of life) {
      await before?.();
      await runAll(blocksOf(heading));
      expect(await healthyMembers(), heading).toEqual(members);
      const [kept] = await machines.run('quorate get kept');
      expect(kept?.output, heading).toBe('forever\n');
    }
  },
  240_000,
);
