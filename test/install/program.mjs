// A small application, run where the package was installed: a member on disk, a clerk, a lock, and
// a snapshot that another member starts from. Prints `done` at the end.
import { strict as assert } from 'node:assert';
import { open } from 'node:fs/promises';
import { Clerk, fetchSnapshot } from 'quorate';
import { startReplica } from 'quorate/replica';
import { checkSnapshotFile, restoreMember, startServer } from 'quorate/server';

const ANY = ['http://127.0.0.1:0'];
const own = {
  name: 'a',
  initialAdvertisePeerUrls: ['http://127.0.0.1:2380'],
  initialCluster: [{ name: 'a', peerUrls: ['http://127.0.0.1:2380'] }],
};

function start(dataDir) {
  return startServer({ ...own, dataDir, listenClientUrls: ANY, listenPeerUrls: ANY });
}

const member = await start('first');
assert.equal(
  (await fetch(`${member.clientUrls[0]}/dashboard/page.js`, { method: 'HEAD' })).status,
  200,
);
const clerk = await Clerk.connect({ endpoints: member.clientUrls, session: 'application' });
await clerk.put('greeting', 'hello');
await clerk.append('greeting', ', world');
assert.equal(await clerk.get('greeting'), 'hello, world');

const lock = await clerk.lock('backup');
const { succeeded } = await clerk.txn({
  compares: [lock.condition],
  success: [{ put: 'holder', value: 'me' }],
});
assert.ok(succeeded);
await lock.release();

// The directory is locked: a second member must not write to the same log.
await assert.rejects(start('first'), /used by another process/);

const file = await open('saved.snap', 'w');
for await (const { data } of fetchSnapshot({ endpoints: member.clientUrls })) {
  await file.writeFile(data);
}
await file.close();
await clerk.close();
await member.close();

assert.ok((await checkSnapshotFile('saved.snap')).keys >= 2);
await restoreMember({ file: 'saved.snap', member: { ...own, dataDir: 'second' } });
const restored = await start('second');
const reader = await Clerk.connect({ endpoints: restored.clientUrls });
assert.equal(await reader.get('greeting'), 'hello, world');
assert.equal(await reader.get('holder'), 'me');
await reader.close();
await restored.close();

const replica = await startReplica({
  dataDir: 'doubler',
  members: { a: '127.0.0.1:0' },
  machine: { apply: (number) => 2 * number, save: () => null, restore() {} },
});
assert.equal(await replica.execute(21), 42);
await replica.close();
console.log('done');
