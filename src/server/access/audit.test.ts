import {
  appendFileSync,
  existsSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { type Log, silentLog, systemClock } from '../../io/index.ts';
import type { AuditEntry, AuditOutput } from '../settings/audit-entry.ts';
import { type Audit, openAudit } from './audit.ts';

let directory: string;
let file: string;
let audits: Audit[];
let troubles: string[];

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'quorate-audit-'));
  file = join(directory, 'audit.log');
  audits = [];
  troubles = [];
});
afterEach(async () => {
  await Promise.all(audits.map((audit) => audit.close()));
  rmSync(directory, { recursive: true });
});

async function open(output: AuditOutput = file): Promise<Audit> {
  const note = (message: string): void => void troubles.push(message);
  const log: Log = { ...silentLog, info: note, warn: note, error: note };
  const audit = await openAudit(output, 'admin', { clock: systemClock, log });
  audits.push(audit);
  return audit;
}

function login(user: string) {
  const method = '/etcdserverpb.Auth/Authenticate';
  return { user, remote: '127.0.0.1:4000', method, outcome: 'OK', level: 'admin' } as const;
}

function users(path = file): unknown[] {
  const lines = readFileSync(path, 'utf8').split('\n').slice(0, -1);
  return lines.map((line) => {
    const entry = JSON.parse(line) as AuditEntry & { lost?: number };
    return entry.lost ?? entry.user;
  });
}

test('records are lines of JSON with the time, in a file for its owner alone', async () => {
  const audit = await open();
  audit.record({ ...login('ann'), target: 'a"b\\x00' });
  audit.record({ ...login('bob'), method: '/etcdserverpb.KV/Range', level: 'all' });
  await audit.close();
  expect(statSync(file).mode & 0o777).toBe(0o600);
  const [line = '', ...rest] = readFileSync(file, 'utf8').split('\n');
  expect(rest).toEqual(['']);
  const { time, ...entry } = JSON.parse(line) as AuditEntry;
  expect(entry).toEqual({ ...login('ann'), level: undefined, target: 'a"b\\x00' });
  expect(Math.abs(Date.parse(time) - Date.now())).toBeLessThan(60_000);
});

test('a file grows at its end, and one that was moved away is followed by a new one', async () => {
  appendFileSync(file, '{"user":"before"}\n');
  const audit = await open();
  audit.record(login('ann'));
  await expect.poll(() => users()).toEqual(['before', 'ann']);
  renameSync(file, `${file}.1`);
  audit.record(login('bob'));
  await expect.poll(() => existsSync(file) && users()).toEqual(['bob']);
  expect(users(`${file}.1`)).toEqual(['before', 'ann']);
  expect(troubles).toEqual([]);
});

describe.skipIf(!existsSync('/dev/full'))('while the disk is full', () => {
  test('one warning comes, memory is bounded, and what was lost is counted', async () => {
    symlinkSync('/dev/full', file);
    const audit = await open();
    // More than fits into the buffer of 1 MiB.
    const name = 'x'.repeat(900);
    for (let i = 0; i < 2_000; i++) audit.record(login(name));
    await expect.poll(() => troubles).toEqual([expect.stringMatching(/^the audit log cannot be/)]);
    rmSync(file);
    await expect.poll(() => existsSync(file) && users().length > 900).toBe(true);
    await expect.poll(() => troubles.at(-1)).toBe('the audit log is written again');
    audit.record(login('after'));
    await expect.poll(() => users().at(-1)).toBe('after');
    const lost = users().find((each) => typeof each === 'number');
    expect(users().filter((each) => each === name).length + Number(lost)).toBe(2_000);
    expect(troubles.length).toBe(2);
  });
});

test('a file that cannot be written ends the start with one line', async () => {
  await expect(open(join(directory, 'no', 'a.log'))).rejects.toThrow(/^--audit-log: ENOENT.*a.log/);
});

test('a function gets the records, and may throw', async () => {
  const taken: AuditEntry[] = [];
  const audit = await open((entry) => {
    taken.push(entry);
    throw new Error('no');
  });
  for (const name of ['ann', 'bob']) audit.record(login(name));
  expect(taken.map(({ user }) => user)).toEqual(['ann', 'bob']);
  expect(troubles.length).toBe(1);
});
