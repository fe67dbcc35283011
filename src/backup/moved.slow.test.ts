import { expect, onTestFinished, test } from 'vitest';
import { changeMembers } from '../client/index.ts';
import { Members } from '../server/testing/members.ts';
import { memoryBucket } from './index.ts';
import { restored, startBackup } from './testing/rig.ts';

test('a backup and a quiet clerk go on after the only member that they knew has left', async () => {
  const members = await Members.open({ names: ['m1', 'm2'], founders: ['m1'] });
  onTestFinished(() => members.close());
  const { memberId } = await members.start('m1');
  const [archive, endpoints] = [memoryBucket(), members.urls('m1')];
  const clerk = await members.clerk(['m1']);
  onTestFinished(() => clerk.close());
  await clerk.put('before', '');
  const backup = await startBackup({ archive, endpoints }, { membersMs: 20 });

  await members.start('m2', { join: endpoints });
  await members.haveVoters('m1', 'm2');
  const remove = () => changeMembers({ endpoints }, { type: 'remove', memberId });
  await expect.poll(remove).toBe(memberId);
  await members.stop('m1');

  await clerk.put('after', '', { timeoutMs: 60_000 });
  await backup.says('so the backup also uses');
  await backup.says('the backup works again');
  await backup.stop();
  expect((await restored({ archive })).keys).toEqual(['after', 'before']);
});
