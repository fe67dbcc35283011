/** Random steps of queues and their results. Each field is drawn by the type of its default. */
import * as fc from 'fast-check';
import {
  JOB_ENDS,
  JOB_OUTCOMES,
  JOB_STATES,
  type JobMove,
  type JobRecord,
  KEEP_HISTORY,
  MOVES,
  READ_JOBS,
  READABLE_LISTS,
  RESTORED_STATES,
  type TxnOperation,
  type TxnOperationResult,
} from '../index.ts';

const bytes = fc.uint8Array({ maxLength: 6 });
const uint = fc.oneof(fc.nat(300), fc.maxSafeNat());
const few = <T>(item: fc.Arbitrary<T>): fc.Arbitrary<T[]> => fc.array(item, { maxLength: 2 });

function drawnLike(value: unknown): fc.Arbitrary<unknown> {
  if (value instanceof Uint8Array) return bytes;
  if (Array.isArray(value)) return few(bytes);
  if (value === null) return fc.option(uint);
  if (typeof value === 'bigint') return fc.bigInt({ min: 0n, max: 2n ** 64n - 1n });
  if (typeof value === 'boolean') return fc.boolean();
  return typeof value === 'number' ? uint : fc.constant(value);
}

function like<T extends object>(defaults: T, own: Record<string, fc.Arbitrary<unknown>> = {}) {
  const fields = Object.entries(defaults).map(([name, value]) => [
    name,
    own[name] ?? drawnLike(value),
  ]);
  return fc.record(Object.fromEntries(fields), { noNullPrototype: true }) as fc.Arbitrary<T>;
}

const keepHistory = fc.constantFrom(...KEEP_HISTORY);
const move = fc.oneof(
  ...Object.values<JobMove>(MOVES).map((each) =>
    like(each, {
      keepHistory,
      state: fc.constantFrom(...(each.type === 'end' ? JOB_ENDS : RESTORED_STATES)),
    }),
  ),
);

export const arbQueueStep: fc.Arbitrary<TxnOperation> = fc.oneof(
  fc.record({ type: fc.constant('jobs' as const), root: bytes, moves: few(move) }),
  like(READ_JOBS, { list: fc.constantFrom(...READABLE_LISTS) }),
);

const { type, isAhead, replaces, delayMsMax, isStrict, ...FIELDS } = MOVES.add;
const RECORD: JobRecord = {
  ...FIELDS,
  ...{ revision: 0, status: FIELDS.body, state: 'ready', awaits: [], lease: 0n, losses: 0 },
  ...{ steps: [], lacksSteps: false, takes: 0, seq: 0, after: FIELDS.id },
};
const steps = few(fc.record({ name: bytes, modRevision: uint, value: bytes }));
const jobs = few(like(RECORD, { keepHistory, state: fc.constantFrom(...JOB_STATES), steps }));
const result = fc.record({
  outcome: fc.constantFrom(...JOB_OUTCOMES),
  id: bytes,
  waitMs: uint,
  jobs,
});

export const arbQueueResult: fc.Arbitrary<TxnOperationResult> = fc.oneof(
  fc.record({
    type: fc.constant('jobs' as const),
    revision: uint,
    logMs: uint,
    results: few(result),
  }),
  fc.record({
    ...{ type: fc.constant('readJobs' as const), revision: uint, jobs, next: bytes },
    ...{ counts: few(uint), isPaused: fc.boolean() },
    ...{ concurrency: uint, rateJobs: uint, ratePerMs: uint },
  }),
);
