import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { silentLog } from '../../../src/io/index.ts';
import { copyTests, storedSample } from '../sample/stored.ts';
import { type Stored, startCluster, unpack } from '../stored.ts';
import { expectLongJobs } from './long-jobs.ts';

/*
 * New formats: feature level 4, holds, checkpoints. The files named `three` come from a cluster
 * that was killed with such jobs in flight. Its member c had lost its disk, and has a new id.
 */

const sample = storedSample(import.meta.url);
/** With this retention, only the stored holds keep any history. */
const options = { autoCompactionRetention: 1_000 };

export const STORED: Stored = {
  ...sample,
  others: {
    ...sample.others,
    ...copyTests('dc74b17', {
      title: 'keep holds and long jobs',
      files: { snapshot: 'three.snap', backup: 'three-archive.tar.gz', export: 'three.jsonl' },
      options,
      check: expectLongJobs,
    }),
    async 'keep holds and long jobs in the directories of three members'(directory) {
      unpack('dc74b17', 'three.tar.gz', directory);
      const lines: string[] = [];
      const note = (line: string): void => void lines.push(line);
      const more = { ...options, log: { ...silentLog, warn: note, error: note } };
      const servers = await startCluster({ members: [...'abc'] }, join(directory, 'three'), more);
      for (const server of servers) onTestFinished(() => server.close());
      const clientUrls = servers.flatMap((server) => server.clientUrls);
      await expectLongJobs({ clientUrls }, { hasHistory: true });
      await Promise.all(servers.map((server) => server.close()));
      // The others would refill a member that cannot read its directory, and so hide that.
      expect(lines.join('\n')).not.toMatch(/damaged|coming back|rebuilt/);
    },
  },
};
