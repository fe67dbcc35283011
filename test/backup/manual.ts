import { mkdirSync, writeFileSync } from 'node:fs';
import { generateIdentity, identityToRecipient } from 'age-encryption';
import { expect, onTestFinished, test } from 'vitest';
import { scratch } from '../../src/backup/testing/rig.ts';
import { Running } from '../../src/cli/testing/process.ts';
import { Clerk, changeAccess, fetchUsers } from '../../src/client/index.ts';
import { Machines } from '../operating/machines.ts';
import { blocksOf, WITH_BUCKET } from '../operating/page.ts';
import { CREDENTIALS, startStore } from './stores.ts';

const HOSTS = ['10.0.0.1', '10.0.0.2', '10.0.0.3'];
const auth = { user: 'root', password: 'only for tests' };
const LOGIN = { QUORATE_USER: auth.user, QUORATE_PASSWORD: auth.password };

test("the manual's commands bring users, leases and sessions back from the bucket alone", async () => {
  const root = scratch();
  const store = await startStore('rclone');
  onTestFinished(store.close);
  const machines = await Machines.create(root);
  onTestFinished(() => machines.close());
  await writeKeys(root);
  const textOf = (heading: string): string =>
    blocksOf(heading)
      .join('')
      .replace(/(?<=AWS_ENDPOINT_URL=)\S+/, store.s3.endpoint)
      .replaceAll('/etc/quorate', root);
  const run = async (text: string): Promise<string> => {
    const results = await machines.run(text);
    for (const result of results) expect(result).toEqual({ ...result, code: 0, errors: '' });
    return results.map(({ output }) => output).join('');
  };
  await run(textOf('Operating a cluster').split('\n')[0] ?? '');
  await run(textOf('Start a cluster'));
  const endpoints = machines.environment['QUORATE_ENDPOINTS']?.split(',') ?? [];
  await changeAccess({ endpoints }, { type: 'addUser', name: 'root', password: auth.password });
  await changeAccess({ endpoints }, { type: 'grantRole', user: 'root', role: 'root' });
  await changeAccess({ endpoints }, { type: 'enable' });

  const [exports = '', command = ''] = textOf(WITH_BUCKET.run).trim().split('\nquorate ');
  await run(exports);
  const start = () => new Running(command.split(' '), machines.environment);
  expect(await start().end(null)).toEqual({
    code: 1,
    stderr: expect.stringContaining('a login is needed'),
  });
  Object.assign(machines.environment, LOGIN);
  const backup = start();
  onTestFinished(async () => void (await backup.end('SIGKILL')));
  await expect.poll(() => backup.stderr).toContain('stored a base');
  /** Waits for a revision to reach the bucket, and returns the archive's last time. */
  const archived = async (revision: number): Promise<string> => {
    const end = async () =>
      JSON.parse(await run('quorate backup status s3://backups/prod -w json')).lives[0].periods[0]
        .to;
    await expect.poll(end, { interval: 250 }).toMatchObject({ revision });
    return (await end()).time;
  };

  await changeAccess({ endpoints, auth }, { type: 'addUser', name: 'ann', password: null });
  const [lease] = /[\da-f]{8,}/.exec(await run('quorate lease grant 3600')) ?? [];
  await run(`quorate put leased yes --lease ${lease}\nquorate put config/port 80`);
  const payment = 'quorate append paid once --session payer --seq 1';
  await run(payment);
  const time = await archived(4);
  await run('quorate del config/port\nquorate compact 5');
  await run(textOf(WITH_BUCKET.undo).replace(/--at \S+/, `--at ${time} --yes`));
  await archived(6);
  await backup.end('SIGKILL');
  for (const host of HOSTS) {
    await machines.lose(host, { withData: true });
    mkdirSync(`${root}/${host}/data`);
  }

  for (const name of Object.keys(LOGIN)) delete machines.environment[name];
  expect(await run(textOf(WITH_BUCKET.check))).toMatch(/, encrypted\n.* to 6\n.*intact/);
  await run(textOf(WITH_BUCKET.restore));
  await run(textOf('Restore a backup'));
  Object.assign(machines.environment, LOGIN);
  expect(await fetchUsers({ endpoints, auth })).toEqual(['ann', 'root']);
  await expect(fetchUsers({ endpoints })).rejects.toMatchObject({ code: 'LOGIN_REQUIRED' });
  await run(payment);
  await using clerk = await Clerk.connect({ endpoints, auth });
  expect(await clerk.getMany(['config/port', 'leased', 'paid'])).toEqual(['80', 'yes', 'once']);
  await run(`quorate lease revoke ${lease}`);
  expect(await clerk.get('leased')).toBeNull();

  const url = `http://${endpoints[0]?.replace('http://', '')}/metrics`;
  const metrics = async () => await (await fetch(url)).text();
  expect(await metrics()).toContain('\nquorate_backup_expected 1');
  await run(textOf(WITH_BUCKET.end));
  await expect.poll(metrics).toContain('\nquorate_backup_expected 0');
});

async function writeKeys(directory: string): Promise<void> {
  const identity = await generateIdentity();
  const { accessKeyId: id, secretAccessKey: secret } = CREDENTIALS;
  writeFileSync(`${directory}/identity.txt`, identity);
  writeFileSync(`${directory}/recipients.txt`, await identityToRecipient(identity));
  writeFileSync(
    `${directory}/s3-credentials`,
    `[default]\naws_access_key_id = ${id}\naws_secret_access_key = ${secret}\n`,
  );
}
