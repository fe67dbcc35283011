import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { expect } from 'vitest';
import { findFreePorts } from '../../src/cli/cluster/index.ts';
import { Clerk, type Entry } from '../../src/client/index.ts';
import { type Server, startServer } from '../../src/server/index.ts';

/*
 * Data stored by the released build 9c962d3 (golden/):
 *
 *   solo.tar.gz     data directory of a single member, ended by kill -9
 *   three.tar.gz    data directories of three members, one of them ended by kill -9
 *   three.snap.gz   their `quorate snapshot save`
 *   three.db.gz     their `etcdctl snapshot save`
 *   contents.json   their contents as that build reported them; values cut to 150 bytes
 */

/** The original URLs, from which the member ids were derived. Nothing listens there. */
const SOLO_PEER_URLS = ['http://127.0.0.1:27341'];
const THREE = [1, 2, 3].map((n) => ({ name: `m${n}`, peerUrls: [`http://127.0.0.1:273${n}1`] }));
const ANY = ['http://127.0.0.1:0'];

/** Revisions up to this are compacted. */
const COMPACTED = 100;
/** Changes in the history that is left. */
const EVENTS = 174;
const VALUE_BYTES_SHOWN = 150;

interface Contents {
  readonly session: {
    readonly name: string;
    readonly lastSeq: number;
    readonly lastAnswer: { readonly revision: number; readonly valueBytes: number };
  };
  /** An earlier value of the key `again`. */
  readonly history: { readonly revision: number; readonly value: string };
  readonly revision: number;
  readonly keys: readonly StoredKey[];
}

interface StoredKey extends Pick<Entry, 'createRevision' | 'modRevision' | 'version'> {
  /** Base64, as `value`. */
  readonly key: string;
  readonly value: string;
  readonly bytes: number;
  readonly leased?: true;
}

export const CONTENTS: Contents = JSON.parse(readFileSync(golden('contents.json'), 'utf8'));

/** The values that differ between the two clusters. */
export interface Origin {
  readonly lease: bigint;
  /** etcd's hash over all keys and their history, at the newest revision. */
  readonly hash: number;
}

export const ORIGINS = {
  solo: { lease: 8515730267061691229n, hash: 1910290387 },
  three: { lease: 5920488465469437565n, hash: 4244020656 },
} as const satisfies Record<string, Origin>;

function golden(name: string): URL {
  return new URL(`golden/${name}`, import.meta.url);
}

/** Puts the data directories of an archive into `directory`. */
export function unpack(name: 'solo' | 'three', directory: string): void {
  const archive = golden(`${name}.tar.gz`).pathname;
  execFileSync('tar', ['-xzf', archive, '-C', directory, '--no-same-owner']);
}

/** Writes a snapshot of the three members into `directory` and returns its path. */
export function unpackSnapshot(name: 'three.snap' | 'three.db', directory: string): string {
  const path = join(directory, name);
  writeFileSync(path, gunzipSync(readFileSync(golden(`${name}.gz`))));
  return path;
}

/** The member on its own, `solo` in `directory`. */
export async function startSolo(directory: string): Promise<Server[]> {
  const server = await startServer({
    name: 'solo',
    dataDir: join(directory, 'solo'),
    initialAdvertisePeerUrls: SOLO_PEER_URLS,
    listenPeerUrls: ANY,
    listenClientUrls: ANY,
  });
  return [server];
}

/** The three members, `m1` to `m3` in `directory`, on free ports. */
export async function startThree(directory: string): Promise<Server[]> {
  const ports = await findFreePorts(THREE.length);
  const urls = ports.map((port) => `http://127.0.0.1:${port}`);
  const peerDial = Object.fromEntries(THREE.map(({ name }, at) => [name, urls[at] ?? '']));
  const members = THREE.map(({ name }, at) =>
    startServer({
      name,
      dataDir: join(directory, name),
      initialCluster: THREE,
      listenPeerUrls: [urls[at] ?? ''],
      listenClientUrls: ANY,
      peerDial,
    }),
  );
  return await Promise.all(members);
}

/** Expects everything that the released build had, on every member. */
export async function expectContents(servers: readonly Server[], origin: Origin): Promise<void> {
  const endpoints = servers.flatMap(({ clientUrls }) => clientUrls);
  await expectSession(endpoints);
  const clerk = await Clerk.connect({ endpoints });
  try {
    await expectKeys(clerk, origin);
    await expectHistory(clerk);
    const lease = await clerk.leases.timeToLive(origin.lease, { keys: true });
    expect(lease).toMatchObject({ ttlMs: 24 * 3_600_000, keys: ['leased'] });
    expect(await clerk.leases.list()).toEqual([origin.lease]);
  } finally {
    await clerk.close();
  }
  for (const { clientUrls } of servers) expect(await hashOf(clientUrls[0])).toBe(origin.hash);
}

/** A successor of the application learns how its last command ended. */
async function expectSession(endpoints: readonly string[]): Promise<void> {
  const { name, lastSeq, lastAnswer } = CONTENTS.session;
  const clerk = await Clerk.connect({ endpoints, session: name });
  try {
    expect(clerk.session).toMatchObject({ name, lastSeq, resumed: true });
    expect(await clerk.resolve(lastSeq)).toMatchObject({ state: 'executed', result: lastAnswer });
  } finally {
    await clerk.close();
  }
}

export async function expectKeys(clerk: Clerk, { lease }: Origin): Promise<void> {
  const { entries, revision } = await clerk.range({ prefix: '' }, { as: 'bytes' });
  const isOurs = (entry: Entry<'bytes'>): boolean => entry.modRevision <= CONTENTS.revision;
  const found = entries.filter(isOurs).map((entry) => {
    const value = Buffer.from(entry.value.subarray(0, VALUE_BYTES_SHOWN)).toString('base64');
    const { createRevision, modRevision, version } = entry;
    const key = Buffer.from(entry.key).toString('base64');
    const stored = { key, value, bytes: entry.value.length, createRevision, modRevision, version };
    return entry.lease === lease ? { ...stored, leased: true } : stored;
  });
  const byKey = (a: StoredKey, b: StoredKey): number => (a.key < b.key ? -1 : 1);
  expect((found as StoredKey[]).sort(byKey)).toEqual([...CONTENTS.keys].sort(byKey));
  expect(revision).toBeGreaterThanOrEqual(CONTENTS.revision);
}

export async function expectHistory(clerk: Clerk): Promise<void> {
  const { revision, value } = CONTENTS.history;
  expect(await clerk.get('again', { revision })).toBe(value);
  await expect(clerk.get('again', { revision: COMPACTED - 1 })).rejects.toThrow(
    expect.objectContaining({ code: 'COMPACTED' }),
  );
  let events = 0;
  const watch = await clerk.watch({ prefix: '' }, { fromRevision: COMPACTED + 1, as: 'bytes' });
  for await (const batch of watch) {
    events += batch.events.filter((event) => revisionOf(event) <= CONTENTS.revision).length;
    if (batch.revision >= CONTENTS.revision) break;
  }
  expect(events).toBe(EVENTS);
}

function revisionOf(
  event: { readonly entry: Entry<'bytes'> } | { readonly revision: number },
): number {
  return 'entry' in event ? event.entry.modRevision : event.revision;
}

/** etcd's hash of the stored history: equal only if every revision of every key is. */
async function hashOf(clientUrl: string | undefined): Promise<number> {
  const body = JSON.stringify({ revision: String(CONTENTS.revision) });
  const response = await fetch(`${clientUrl}/v3/maintenance/hashkv`, { method: 'POST', body });
  expect(response.status).toBe(200);
  return ((await response.json()) as { hash: number }).hash;
}
