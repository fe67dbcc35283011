import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import type { Mark } from '../../api/index.ts';
import { type ServerOptions, SnapshotCheck } from '../../server/index.ts';
import { Members } from '../../server/testing/members.ts';
import { Archive } from '../archive.ts';
import { type BackupOptions, type Bucket, openBackup, type RestoreOptions } from '../index.ts';
import { LifeFolder } from '../life.ts';
import { RUN_LIMITS, type RunLimits } from '../limits.ts';
import { Backup } from '../run.ts';

/** A directory that goes with the test. */
export function scratch(): string {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-backup-'));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

/** With a fixed peer port, a new member would first wait for calls of an older cluster. */
const ALONE = { listenPeerUrls: ['http://127.0.0.1:0'] };

/** One member and its clerk, which end with the test. */
export async function oneMember(options: ServerOptions = {}) {
  const members = await Members.open({
    names: ['m1'],
    founders: [],
    options: { ...ALONE, ...options },
  });
  onTestFinished(() => members.close());
  await members.start('m1');
  await expect.poll(() => members.server('m1').status().level).toBeGreaterThan(2);
  const clerk = await members.clerk();
  onTestFinished(() => clerk.close());
  return { members, clerk, endpoints: members.urls('m1') };
}

/** Resolves when the backup has stored something. */
export async function startBackup(options: BackupOptions, limits: Partial<RunLimits> = {}) {
  const abort = new AbortController();
  const stored = Promise.withResolvers<unknown>();
  const lines: string[] = [];
  const say = (line: string): void => void lines.push(line);
  const own = { signal: abort.signal, onStored: stored.resolve, log: { info: say, warn: say } };
  const ended = new Backup({ ...options, ...own }, { ...RUN_LIMITS, ...limits }).run();
  await Promise.race([stored.promise, ended]);
  const stop = (): Promise<void> => {
    abort.abort();
    return ended;
  };
  onTestFinished(() => (abort.signal.aborted ? undefined : stop()));
  const says = (words: string) =>
    expect.poll(() => lines.join('\n'), { interval: 5 }).toContain(words);
  return { stop, says };
}

/** Brings the archive up to date. */
export async function backUp(
  options: BackupOptions,
  limits: Partial<RunLimits> = {},
): Promise<void> {
  await (await startBackup(options, limits)).stop();
}

/** Adds a base to an archive whose newest base is older than its newest mark. */
export async function addBase(options: BackupOptions): Promise<void> {
  const [newest] = (await (await lifeOf(options.archive)).bases()).reverse();
  const baseMs = Date.now() - (newest?.wallMs ?? 0);
  const backup = await startBackup(options, { baseMs, segmentMs: 0 });
  await backup.says('stored a base');
  await backup.stop();
}

/** A restored state. The hash and the counts come from the rows of its snapshot. */
export async function restored(options: RestoreOptions) {
  const state = await openBackup(options);
  try {
    const check = new SnapshotCheck();
    for (const chunk of state.snapshot()) check.push(chunk);
    const { position, leases, sessions } = check.finish();
    const keys = [...state.keys()].map(({ key }) => Buffer.from(key).toString());
    return { ...position, leases, sessions, keys, time: state.time, warnings: state.warnings };
  } finally {
    await state.close();
  }
}

export async function lifeOf(archive: Bucket | string): Promise<LifeFolder> {
  return (await LifeFolder.all(await Archive.open({ archive })))[0];
}

/** The marks from the first complete base on; of those in one millisecond, the last. */
export async function marksOf(archive: Bucket | string): Promise<Mark[]> {
  const life = await lifeOf(archive);
  const first = await life.newestUsable((await life.bases()).reverse());
  const marks = new Map<number, Mark>();
  for await (const segment of life.segments(0)) {
    for (const item of await life.itemsOf(segment)) {
      if (item.type === 'mark') marks.set(item.mark.wallMs, item.mark);
    }
  }
  return [...marks.values()].filter(({ wallMs }) => wallMs >= (first?.wallMs ?? 0));
}

export const GOLDEN = new URL('../golden/', import.meta.url);

/** A kept archive, and the marks that its cluster made. */
export function keptArchive(file = 'unreleased.json') {
  const kept: { objects: Record<string, string>; marks: Mark[] } = JSON.parse(
    readFileSync(new URL(file, GOLDEN), 'utf8'),
  );
  const objects = new Map<string, Uint8Array>();
  for (const [name, text] of Object.entries(kept.objects))
    objects.set(name, Buffer.from(text, 'base64'));
  return { objects, marks: kept.marks };
}
