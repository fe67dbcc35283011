import { readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, describe, expect, test } from 'vitest';
import type { MemberStatus } from '../../api/index.ts';
import { FAST, Members } from '../testing/members.ts';

let cluster: Members;
afterEach(async () => {
  await cluster.close();
});

/** By this rule, an empty member returns under its old id. */
const MAJORITY = { ...FAST, founding: 'majority' } as const;

async function make(members: number): Promise<void> {
  cluster = await Members.open({ names: ['a', 'b', 'c'].slice(0, members), options: MAJORITY });
  await cluster.startAll();
}

async function firstSegment(name: string): Promise<string> {
  const directory = join(cluster.directory(name), 'wal');
  const names = (await readdir(directory)).filter((each) => each.endsWith('.wal'));
  return join(directory, names.sort()[0] as string);
}

/** Flips a bit of the second batch after the preamble. Valid batches follow it. */
async function damageLog(name: string): Promise<void> {
  const path = await firstSegment(name);
  const bytes = await readFile(path);
  const at = 3 * 4096 + 40;
  bytes.writeUInt8(bytes.readUInt8(at) ^ 1, at);
  await writeFile(path, bytes);
}

async function damageStateFile(name: string): Promise<void> {
  const directory = join(cluster.directory(name), 'state');
  const file = (await readdir(directory)).find((each) => each.endsWith('.lmdb')) as string;
  const path = join(directory, file);
  const { size } = await stat(path);
  await writeFile(path, Buffer.alloc(Math.max(size, 8192), 0x5a));
}

async function damageCurrent(name: string): Promise<void> {
  await writeFile(join(cluster.directory(name), 'state', 'CURRENT'), 'quorate state 1\ngene');
}

const wipe = (name: string): Promise<void> =>
  rm(cluster.directory(name), { recursive: true, force: true });

describe('a member of three comes back from what it lost (docs/internals/decisions/0007)', () => {
  test.each([
    ['a flipped bit in the middle of its log', damageLog],
    ['a wiped directory', wipe],
  ])(
    '%s: it heals, and what was acknowledged survives the next crash',
    async (_what, damage) => {
      await make(3);
      for (const text of ['1', '2', '3']) await cluster.append(text);
      await cluster.stop('a');
      await cluster.append('4');
      await damage('a');
      await cluster.start('a');
      await cluster.append('5');
      await cluster.agreed();
      expect(cluster.lines.some((line) => /^a: coming back/.test(line))).toBe(true);
      // Its vote is needed now, because only two members are left.
      await cluster.stop('b');
      await cluster.append('6');
      expect(await cluster.read()).toBe('123456');
    },
    30_000,
  );

  test.each([
    ['state file', damageStateFile],
    ['CURRENT', damageCurrent],
  ])(
    'a damaged %s is made again from a log that holds everything',
    async (_what, damage) => {
      await make(3);
      await cluster.append('1');
      await cluster.stop('a');
      await damage('a');
      await cluster.start('a');
      await cluster.append('2');
      await cluster.agreed();
      expect(cluster.lines).toContain(
        'a: the state is rebuilt from the log, which holds everything from the first entry',
      );
    },
    30_000,
  );

  test('state and log damaged: both are brought back by the others', async () => {
    await make(3);
    await cluster.append('1');
    await cluster.stop('a');
    await damageLog('a');
    await damageStateFile('a');
    await cluster.start('a');
    await cluster.append('2');
    await cluster.agreed();
    expect(await cluster.read()).toBe('12');
  });

  test('two of three wiped wait instead of leading without the data', async () => {
    await make(3);
    await cluster.append('1');
    await cluster.agreed();
    await cluster.stop('a');
    await cluster.stop('b');
    await wipe('a');
    await wipe('b');
    const stop = new AbortController();
    const starts = ['a', 'b'].map((name) => cluster.start(name, { signal: stop.signal }));
    const outcomes = Promise.allSettled(starts);
    const warned = (name: string): boolean =>
      cluster.lines.some((line) => line.startsWith(`${name}: this directory is empty but`));
    await expect.poll(() => warned('a') && warned('b'), { timeout: 10_000 }).toBe(true);
    const c = (): MemberStatus | undefined => cluster.servers.get('c')?.status();
    await expect.poll(() => c()?.leader, { timeout: 10_000 }).toBeNull();
    expect(c()).toMatchObject({ revision: 2 });
    stop.abort(new Error('enough'));
    expect((await outcomes).map(({ status }) => status)).toEqual(['rejected', 'rejected']);
  });
});

test('by the rule `majority`, two of three members of a new cluster form it', async () => {
  cluster = await Members.open({ names: ['a', 'b', 'c'], options: MAJORITY });
  await Promise.all([cluster.start('a'), cluster.start('b')]);
  await cluster.append('1');
  await cluster.start('c');
  await cluster.agreed();
  expect(await cluster.read()).toBe('1');
});

test('a sole member refuses a damaged log, and names its place and the repair', async () => {
  await make(1);
  await cluster.append('1');
  await cluster.stop('a');
  const path = await firstSegment('a');
  await damageLog('a');
  await expect(cluster.start('a')).rejects.toThrow(
    new RegExp(`${path}: .* at byte \\d+.*'quorate repair'`),
  );
});
