import { expect, test } from 'vitest';
import { rateLimiter, semaphore } from '../recipes/index.ts';
import { refuseIgnoredInConnect } from './ignored-options.ts';
import type { Clerk, ClerkOptions } from './index.ts';
import { checkOptions } from './options.ts';
import { MachineWorld } from './testing/machine-world.ts';

async function expectRefusal(part: string | null, call: () => unknown): Promise<void> {
  const error = await Promise.resolve()
    .then(call)
    .then(
      () => null,
      (thrown: unknown) => thrown,
    );
  if (part === null) expect(error).toBeNull();
  else
    expect(error).toMatchObject({
      code: 'INVALID_ARGUMENT',
      message: expect.stringContaining(part),
    });
}

const PEM = '-----BEGIN';

test.each<[Partial<ClerkOptions>, string | null]>([
  [{ strictSeq: true }, 'strictSeq has no effect'],
  [{ refuseExpiredSession: true }, 'refuseExpiredSession has no effect'],
  [{ strictSeq: true, refuseExpiredSession: true, session: 's', discover: true }, null],
  [{ fetch: true, discover: true }, 'discover has no effect'],
  [{ tls: { ca: PEM, caFile: 'ca.pem' } }, 'tls.caFile has no effect'],
  [{ tls: { caFile: 'ca.pem', insecureSkipVerify: true } }, 'trusts any member'],
])('connect with %j is refused with %s', async (options, part) => {
  const given = { endpoints: 'a:1', ...options };
  await expectRefusal(part, () => refuseIgnoredInConnect(given, checkOptions(given)));
});

const ALL = { prefix: 'k/' };
const LIMITER = { points: 5, duration: 60 };
const BLOCK = { ...LIMITER, blockDuration: 600 };

test.each<[string | null, (clerk: Clerk) => unknown]>([
  ['ignores the filters', (clerk) => clerk.range(ALL, { countOnly: true, minModRevision: 2 })],
  ['ignores limit', (clerk) => clerk.txn({ success: [{ range: ALL, countOnly: true, limit: 1 }] })],
  ['ignores sortBy', (clerk) => clerk.range(ALL, { countOnly: true, descending: true })],
  [null, (clerk) => clerk.range(ALL, { countOnly: true, revision: 1 })],
  ['beside fromRevision', (clerk) => clerk.watch(ALL, { fromRevision: 1, timeoutMs: 5 })],
  [null, (clerk) => clerk.watch(ALL, { timeoutMs: 5_000 })],
  ['graceMs has no effect', (clerk) => clerk.lock('l', { graceMs: 5 })],
  [null, (clerk) => clerk.elect('e', '', { graceMs: 5, signal: new AbortController().signal })],
  [
    'beside lease',
    async (clerk) => clerk.lock('l', { lease: await clerk.lease({ ttlMs: 9_000 }), ttlMs: 5_000 }),
  ],
  [
    'beside lease',
    async (clerk) => {
      const lease = await clerk.lease({ ttlMs: 9_000 });
      await semaphore(clerk, 's', () => {}, { permits: 1, lease, leaseTtlMs: 5_000 });
    },
  ],
  [
    null,
    async (clerk) => clerk.lock('l', { lease: await clerk.lease({ ttlMs: 1_000 }), ttlMs: 1_000 }),
  ],
  ['needs a limit', (clerk) => clerk.move(ALL, 'new/')],
  ['needs a limit', (clerk) => clerk.txn({ success: [{ move: ALL, to: 'new/' }] })],
  [null, (clerk) => clerk.move(ALL, 'new/', { limit: 1 })],
  [null, (clerk) => clerk.move('k/a', 'b')],
  [
    'tx.append: it takes no options',
    (clerk) => clerk.atomically((tx) => Reflect.apply(tx.append, tx, ['k', 'v', { ttlMs: 9_000 }])),
  ],
  [null, (clerk) => clerk.atomically((tx) => ['a', 'b'].map(tx.delete))],
  ['without blockDuration', (clerk) => rateLimiter(clerk, { ...LIMITER, blockOnConsumed: 9 })],
  ['without execEvenly', (clerk) => rateLimiter(clerk, { ...LIMITER, execEvenlyMinDelayMs: 9 })],
  ['never ends', (clerk) => rateLimiter(clerk, { points: 5, duration: 0, execEvenly: true })],
  ['reached first', (clerk) => rateLimiter(clerk, { ...BLOCK, inMemoryBlockOnConsumed: 6 })],
  [null, (clerk) => rateLimiter(clerk, { ...BLOCK, inMemoryBlockOnConsumed: 7 })],
])('call %# is refused with %s', async (part, call) => {
  const world = new MachineWorld();
  const clerk = await world.clerk();
  await expectRefusal(part, () => world.run(Promise.resolve(call(clerk))));
});
