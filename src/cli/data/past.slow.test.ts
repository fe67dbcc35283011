import { expect, onTestFinished, test } from 'vitest';
import { revisionAt } from '../../api/index.ts';
import { fetchRevisionTimes } from '../../client/index.ts';
import { Members } from '../../server/testing/members.ts';
import { quorateAt, timeBetween } from './testing/cluster.ts';

test('a time is found after restarts, also through a member that lost its disk', async () => {
  const members = await Members.start(3);
  onTestFinished(() => members.close());
  await members.append('good');
  await members.agreed();
  const at = await timeBetween();
  const knownTo = async (name: string) =>
    revisionAt(await fetchRevisionTimes({ endpoints: members.urls(name) }), Date.parse(at));
  await expect.poll(() => knownTo('m1')).toEqual({ revision: 2, doubtMs: 0 });
  await members.append(' and bad');
  await members.agreed();
  await members.stop('m1', 'm2');
  await members.loseDisk('m3');
  await members.startAll(['m1', 'm2']);
  await members.read();
  await members.start('m3');
  await members.agreed();
  expect([await knownTo('m1'), await knownTo('m3')]).toEqual([{ revision: 2, doubtMs: 0 }, null]);
  const undone = await quorateAt(members.clientUrl('m3'), `undo k --at ${at} --yes`);
  expect([undone.err, await members.read()]).toEqual(['', 'good']);
});
