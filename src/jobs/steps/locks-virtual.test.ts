import { expect, test } from 'vitest';
import { Clerk } from '../../client/index.ts';
import { type JobHandler, withLock } from '../../recipes/index.ts';
import { collectWarnings, withJob } from '../testing/job-scene.ts';

const warnings = collectWarnings();

test.each([
  [true, 2, '101'],
  [false, 1, '100'],
])('a step inside a lost lock (writes: %s) runs %i times, and leaves %s', (hasWrites, ...wanted) =>
  withJob(async ({ clerk, work, end }) => {
    const other = await Clerk.connect({ endpoints: 'any:2379' });
    let runs = 0;
    const handler: JobHandler = (job, { step, progress }) =>
      withLock(clerk, 'lock', async () => {
        const count = Number(await clerk.get('count'));
        if (job.run === 1) {
          await other.delete({ prefix: 'lock/' });
          await withLock(other, 'lock', () => other.put('count', '100'));
        }
        await progress('counting');
        await step('count', ({ tx }) => {
          runs++;
          if (hasWrites) tx.put('count', `${count + 1}`);
        });
        return 'done';
      });
    work(handler, { onError() {} });
    expect([await end(), runs, await clerk.get('count')]).toEqual(['done', ...wanted]);
    expect(warnings()).not.toContain('progress');
  }),
);
