import { expect, onTestFinished, test } from 'vitest';
import { Members } from '../../server/testing/members.ts';
import { LinkProxy } from '../cluster/link-proxy.ts';
import { run } from '../program.ts';
import { TestHost } from '../testing/host.ts';

const NAMES = ['a', 'b', 'c'];
const SOON = { interval: 200 };

test('members 150 ms apart are ready by default, and doctor advises a timeout', async () => {
  const members = await Members.open({ names: NAMES, options: { dataDir: { memory: true } } });
  const links: LinkProxy[] = [];
  const peerDial: Record<string, string> = {};
  onTestFinished(async () => {
    await members.close();
    await Promise.all(links.map((link) => link.close()));
  });
  for (const name of NAMES) {
    const port = Number(new URL(members.peerUrl(name)).port);
    const link = await LinkProxy.open({ host: '127.0.0.1', port });
    link.delay(150);
    links.push(link);
    peerDial[name] = link.url;
  }
  await Promise.all(NAMES.map((name) => members.start(name, { peerDial })));
  const doctor = async (): Promise<string> => {
    const host = new TestHost();
    const code = await run(['doctor', '--endpoints', members.urls(...NAMES).join()], host);
    return `${code} ${host.output}`;
  };
  const advice = /^0 All is well.*Notice: A round trip .*--election-timeout \d{4}/s;
  await expect.poll(doctor, SOON).toMatch(advice);

  await members.stop('c');
  // A read now gets less time than one round trip takes, so it also fails if c leads.
  await members.start('c', { peerDial, requestTimeoutMs: 250 });
  await expect
    .poll(doctor, SOON)
    .toMatch(/^1 Member c runs, but is not ready.* no leader confirmed/);
});
