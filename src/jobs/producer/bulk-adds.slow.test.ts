import { expect, test } from 'vitest';
import { testMember } from '../../server/calls/testing/member.ts';
import type { JobPage } from '../admin/listing.ts';
import { queue } from '../queue.ts';

const USERS = Array.from({ length: 30_000 }, (_, user) => user);

test('a bulk with a queue object for each add keeps its order, and lets others pass', async () => {
  const clerk = await (await testMember()).clerk();
  let added = 0;
  const adds = USERS.map((user) =>
    queue(clerk, 'mail')
      .add(user)
      .then(() => added++),
  );
  await queue(clerk, 'alerts').add('now');
  expect(added).toBeLessThan(USERS.length / 2);
  await Promise.all(adds);
  const listed: unknown[] = [];
  for (let after: string | null = ''; after !== null;) {
    const page: JobPage = await queue(clerk, 'mail').list('ready', {
      limit: 10_000,
      ...(after && { after }),
    });
    for (const { data } of page.jobs) listed.push(data);
    after = page.next;
  }
  expect(listed).toEqual(USERS);
});

test('a bulk is added if each job has a queue of its own', async () => {
  const clerk = await (await testMember()).clerk();
  const outcomes = await Promise.all(USERS.map((user) => queue(clerk, `user-${user}`).add(user)));
  expect(outcomes.filter(({ added }) => added).length).toBe(USERS.length);
});
