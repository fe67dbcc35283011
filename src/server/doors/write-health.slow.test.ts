import { expect, onTestFinished, test, vi } from 'vitest';
import { quorate } from '../../cli/testing/process.ts';
import { systemDisk } from '../../io/index.ts';
import { deferred } from '../../lib/index.ts';
import { Members } from '../testing/members.ts';

/* A cluster that answers reads, but takes no writes, must not look healthy. */

const WITHIN = { timeout: 10_000 };

async function page(url: string): Promise<string> {
  const response = await fetch(url);
  return `${response.status} ${await response.text()}`;
}

async function output(url: string, ...args: string[]): Promise<string> {
  const { code, stdout } = await quorate([...args, '--endpoints', url]);
  return `${code} ${String(stdout).replace(/\s+/g, ' ')}`;
}

/** Log writes below the `directories` wait for `resume`. Call it before the members start. */
function hangingDisks(): { readonly directories: string[]; resume(): void } {
  const directories: string[] = [];
  const resumed = deferred<void>();
  const { open } = systemDisk;
  const spy = vi.spyOn(systemDisk, 'open').mockImplementation(async (path, options) => {
    const file = await open(path, options);
    const write = file.writeDurably.bind(file);
    file.writeDurably = (...args) => {
      if (!directories.some((directory) => path.startsWith(directory))) return write(...args);
      void resumed.promise.then(() => write(...args));
    };
    return file;
  });
  onTestFinished(() => spy.mockRestore());
  return { directories, resume: () => resumed.resolve() };
}

test('a leader reports that writes are stalled, until they commit again', async () => {
  const disks = hangingDisks();
  const members = await Members.start(3, { electionTimeoutMs: 2_000, requestTimeoutMs: 2_000 });
  onTestFinished(() => {
    disks.resume();
    return members.close();
  });
  await members.append('a');
  await members.agreed();
  let url = '';
  for (const [name, server] of members.servers) {
    if (server.status().role === 'leader') url = members.clientUrl(name);
    else disks.directories.push(members.directory(name));
  }
  const put = await fetch(`${url}/v3/kv/put`, { method: 'POST', body: '{"key":"eA=="}' });
  expect(await put.text()).toContain('timed out');

  const [doctor, line, json] = await Promise.all([
    output(url, 'doctor'),
    output(url, 'status'),
    output(url, 'status', '-w', 'json'),
  ]);
  expect.soft(doctor).toMatch(/^1 .*Writes are stalled/);
  expect.soft(line).toMatch(/^0 .* stalled=\d+s/);
  expect.soft(json).toMatch(/"stalled_ms":\d{4}/);
  expect.soft(await page(`${url}/health`)).toMatch(/^503 .*WRITES STALLED/);
  expect(await page(`${url}/metrics`)).toMatch(/^quorate_writes_stalled_seconds [1-9]/m);
  // A restart would not help, and a balancer should still send reads.
  for (const path of ['/livez', '/readyz', '/health?serializable=true']) {
    expect(await page(url + path)).toMatch(/^200/);
  }

  disks.resume();
  await expect.poll(() => page(`${url}/health`), WITHIN).toMatch(/^200/);
  expect(await output(url, 'status')).not.toContain('stalled');
});

test('status shows the alarm of a full quota, until there is room again', async () => {
  const members = await Members.start(1, { quotaBackendBytes: 2 ** 20 });
  onTestFinished(() => members.close());
  const url = members.clientUrl('m1');
  await using clerk = await members.clerk();
  const fill = async (): Promise<void> => {
    for (let key = 0; key < 200; key++) await clerk.put(`k${key}`, 'x'.repeat(100_000));
  };
  await expect(fill()).rejects.toMatchObject({ code: 'NO_SPACE' });
  expect(await output(url, 'status')).toMatch(/^0 .* alarms=NOSPACE/);
  expect(await output(url, 'status', '-w', 'json')).toContain('"alarms":["NOSPACE"]');
  expect(await output(url, 'del', 'k', '--prefix')).toMatch(/^0/);
  await expect.poll(() => clerk.status(url), WITHIN).not.toHaveProperty('alarms');
});

test('status shows each kind of manual alarm once', async () => {
  const members = await Members.start(1);
  onTestFinished(() => members.close());
  const url = members.clientUrl('m1');
  await members.append('a');
  for (const [memberID, alarm] of ['CORRUPT', 'NOSPACE', 'CORRUPT'].entries()) {
    const body = JSON.stringify({ action: 'ACTIVATE', memberID, alarm });
    expect((await fetch(`${url}/v3/maintenance/alarm`, { method: 'POST', body })).ok).toBe(true);
  }
  expect(await output(url, 'status')).toContain(' alarms=NOSPACE,CORRUPT ');
});
