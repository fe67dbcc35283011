import { RateLimiterMemory } from 'rate-limiter-flexible';
import { expect, test } from 'vitest';
import { withVirtualCluster } from '../sim/app/index.ts';
import { rateLimiter } from './rate-limiter.ts';

test('limiters that would share one window by mistake are refused', () =>
  withVirtualCluster(async ({ clerk }) => {
    const burst = { points: 10, duration: 1 };
    await rateLimiter(clerk, burst).consume('ann');
    for (const other of [{ duration: 86_400 }, { points: 5 }, { duration: 9, keyPrefix: 'rlflx' }])
      expect(() => rateLimiter(clerk.within(''), { ...burst, ...other })).toThrow('own keyPrefix');

    const consumed = async (...given: Parameters<typeof rateLimiter<'text'>>) =>
      (await rateLimiter(...given).consume('ann')).consumedPoints;
    expect(await consumed(clerk, burst)).toBe(2);
    expect(await consumed(clerk, { ...burst, points: 99, keyPrefix: 'rlflx' })).toBe(3);
    expect(await consumed(clerk, { points: 5, duration: 60, keyPrefix: 'minute' })).toBe(1);
    expect(await consumed(clerk.within('other/'), { points: 5, duration: 60 })).toBe(1);
  }));

test.each([
  [1_000 * 365 * 86_400, false],
  [90, true],
])('after a block of %i s, the key passes two minutes later: %s', (blockDuration, passes) =>
  withVirtualCluster(async ({ clerk, clock }) => {
    const options = { points: 1, duration: 60, blockDuration };
    const insuranceLimiter = new RateLimiterMemory(options);
    const limiter = rateLimiter(clerk, { ...options, insuranceLimiter });
    const attempt = () =>
      limiter.consume('ann').then(
        () => true,
        () => false,
      );
    expect([await attempt(), await attempt()]).toEqual([true, false]);
    await clock.advance(120_000);
    expect(await attempt()).toBe(passes);
  }),
);
