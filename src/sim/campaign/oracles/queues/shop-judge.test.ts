import { expect, test } from 'vitest';
import type { Entry } from '../../../../client/index.ts';
import { type Job, NO_JOB, recordOf } from './job.ts';
import { ShopJudge } from './shop-judge.ts';

const NO_LIMITS = { concurrency: 0, rateJobs: 0, ratePerMs: 0 };

/** Keys below the shop's namespace, as `key=value`, in the order of their creation. */
function entriesOf(words: string): Entry[] {
  return words.split(' ').map((word, i) => {
    const [key, value = ''] = word.split('=');
    return { key: `xq/${key}`, value, createRevision: i + 1, modRevision: i + 1, version: 1 };
  });
}

const ADDED = 'ledger/added/a=g ledger/added/b=g';

test.each([
  `${ADDED} ledger/ended/a=1 ledger/ended/b=1`,
  `${ADDED} ledger/left/a ledger/ended/b=1 ledger/ended/a=1`,
])('a right ledger passes: %s', (words) => {
  expect(() => new ShopJudge(NO_LIMITS).finish(entriesOf(words))).not.toThrow();
});

test.each([
  ['a job ends once', `${ADDED} ledger/ended/a=1`],
  ['a job ends once', 'ledger/ended/a=2'],
  ['an ordered group runs in order', `${ADDED} ledger/ended/b=1 ledger/ended/a=1`],
  ['steps end with their job', 'shop/checkpoint/a/a/step'],
])('a wrong ledger breaks the promise that %s: %s', (promise, words) => {
  expect(() => new ShopJudge(NO_LIMITS).finish(entriesOf(words))).toThrow(promise);
});

test.each<Partial<Job>>([{ group: 'g' }, { deduplication: 'k' }])(
  'two jobs with %o may follow each other, but not overlap',
  (shared) => {
    const finish = (until: number) => (): void => {
      const judge = new ShopJudge(NO_LIMITS);
      judge.taken(recordOf({ ...NO_JOB, ...shared, id: 'a', revision: 2 })).until = until;
      judge.taken(recordOf({ ...NO_JOB, ...shared, id: 'b', revision: 4 })).until = 6;
      judge.finish([]);
    };
    expect(finish(4)).not.toThrow();
    expect(finish(5)).toThrow('limits hold');
  },
);

test('a later take must bring a stored step', () => {
  const judge = new ShopJudge(NO_LIMITS);
  judge.stepStored('a', 3);
  const job = recordOf({ ...NO_JOB, id: 'a', revision: 4 });
  expect(() => judge.taken(job)).toThrow('a take brings the stored steps');
});
