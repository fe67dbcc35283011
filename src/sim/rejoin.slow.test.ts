import { expect, test } from 'vitest';
import { simulate } from './index.ts';

/** Runs seeds until the situation occurs. No run may fail. */
async function happens(
  counter: string,
  options: Parameters<typeof simulate>[1],
  [first, last]: readonly [first: number, last: number],
): Promise<void> {
  for (let seed = first; seed <= last; seed++) {
    const { failure, counters } = await simulate(seed, options);
    expect(failure, `seed ${seed} with ${JSON.stringify(options)}`).toBeNull();
    if (counters.get(counter) > 0) return;
  }
  expect.unreachable(`never happened: ${counter}`);
}

const SHORT = { safetyMs: 8_000, members: 3 } as const;

test('a member whose disk was wiped asks, and comes back', async () => {
  await happens('sometimes: member rejoined', { ...SHORT, faults: ['wipeDisk'] }, [1, 5]);
});

test('two of five at once do so too, while the others are killed', async () => {
  const options = { ...SHORT, members: 5, faults: ['wipeDisk', 'kill'] } as const;
  await happens('sometimes: member rejoined', options, [1, 5]);
});

test('a member whose disk was set back stops, and rejoins at its next start', async () => {
  const options = { ...SHORT, faults: ['rollBackDisk'] } as const;
  await happens('sometimes: rolled-back member stopped', options, [1, 12]);
});

test('a member with a damaged log asks, and comes back', async () => {
  await happens('sometimes: damage found', { ...SHORT, faults: ['damage'] }, [1, 5]);
});

test('clients of etcd have their commands passed on', async () => {
  await happens('sometimes: command forwarded', { ...SHORT, faults: ['transfer', 'kill'] }, [1, 5]);
});

const GROWN = { members: 3, founders: 1, safetyMs: 25_000, watchers: 0, holders: 0 } as const;

test.each([
  'sometimes: sole founder returned with a fetched member list',
  'sometimes: member replaced itself under a new id',
])('in a grown cluster whose disks are wiped, %s', async (counter) => {
  await happens(counter, { ...GROWN, access: false, faults: ['wipeDisk'] }, [1, 20]);
});
