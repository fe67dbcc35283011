import { expect, test } from 'vitest';
import type { EntriesChunk } from '../api/index.ts';
import { Archive } from './archive.ts';
import { memoryBucket } from './index.ts';
import { LifeFolder } from './life.ts';
import { RUN_LIMITS } from './limits.ts';
import { LogWriter } from './log-writer.ts';

/** Streams one chunk a second and then fails. Returns the seconds at which uploads began. */
async function uploads(seconds: number, chunkAt: (second: number) => Partial<EntriesChunk>) {
  const life = new LifeFolder(await Archive.open({ archive: memoryBucket() }), 'a'.repeat(32));
  const times: number[] = [];
  let second = 0;
  const clock = { nowMs: () => 1_000 * second };
  const writer = new LogWriter(0, {
    life,
    clock,
    limits: RUN_LIMITS,
    onStored: () => times.push(second),
  });
  const mark = { index: 0, term: 1, revision: 1, stateHash: '', wallMs: 1 };
  const idle = { life: life.id, entries: Uint8Array.of(), lastIndex: 0, mark, isCut: false };
  async function* stream(): AsyncGenerator<EntriesChunk> {
    for (; second < seconds; second++) yield { ...idle, receiptMs: 0, ...chunkAt(second) };
    throw new Error('lost');
  }
  await expect(writer.copy(stream, { once: false })).rejects.toThrow('lost');
  return times;
}

test('writes are uploaded every four seconds, and at once when their member is lost', async () => {
  expect(await uploads(10, (lastIndex) => ({ lastIndex }))).toEqual([0, 4, 8, 10]);
});

test('an idle cluster causes few uploads, but its next write does not wait', async () => {
  expect(await uploads(41, (at) => ({ lastIndex: at < 40 ? 0 : 1 }))).toEqual([0, 25, 40]);
});

test('a segment has bounds for its bytes and entries, also without marks', async () => {
  const entries = new Uint8Array(RUN_LIMITS.objectBytes / 2);
  expect(await uploads(4, (at) => ({ lastIndex: at + 1, entries, mark: null }))).toEqual([1, 3]);
  expect(await uploads(4, (at) => ({ lastIndex: 50_000 * (at + 1), mark: null }))).toEqual([2, 4]);
});
