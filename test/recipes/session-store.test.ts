import { promisify } from 'node:util';
import session, { type SessionData, type SessionOptions } from 'express-session';
import { afterEach, describe, expect, test, vi } from 'vitest';
import type { Clerk } from '../../src/client/index.ts';
import { sessionStore } from '../../src/recipes/index.ts';
import { EXPRESSES, serve } from './http-servers.ts';
import { useStore } from './store.ts';

const HOUR_MS = 3_600_000;
const newClerk = useStore();
afterEach(() => vi.useRealTimers());

const waitHours = (hours: number) =>
  vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + hours * HOUR_MS });

describe.each(EXPRESSES)('%s', (_name, express) => {
  async function start(clerk: Clerk, options: Partial<SessionOptions> = {}) {
    const store = sessionStore(clerk, session, { ttlMs: 10 * HOUR_MS });
    const settings = { secret: 'test', resave: false, saveUninitialized: false };
    const app = express().use(session({ store, ...settings, ...options }));
    app.post('/login', (request, response) => {
      request.session.regenerate(() =>
        response.send(Object.assign(request.session, { user: 'ann' }).user),
      );
    });
    app.post('/logout', (request, response) => void request.session.destroy(() => response.end()));
    app.post('/', (request, response) => response.send(Object(request.session).user ?? 'nobody'));
    const post = await serve(app);
    return {
      login: async () =>
        (await post(null, {}, '/login')).headers['set-cookie']?.split(';')[0] ?? '',
      visit: async (cookie: string, path = '/') =>
        String((await post(null, { headers: { cookie } }, path)).body),
    };
  }

  test('a login and a logout count on every server', async () => {
    const clerk = newClerk();
    const [first, second] = [await start(clerk), await start(clerk)];
    const cookie = await first.login();
    const users = await Promise.all(Array.from({ length: 10 }, () => second.visit(cookie)));
    expect(users).toEqual(Array(10).fill('ann'));
    await second.visit(cookie, '/logout');
    expect(await first.visit(cookie)).toBe('nobody');
    expect((await clerk.range({ prefix: '' })).count).toBe(0);
  });

  test.each([
    [2, { maxAge: 2 * HOUR_MS }],
    [10, {}],
  ])('a session ends %i hours after its last use', async (hours, settings) => {
    const clerk = newClerk();
    const { login, visit } = await start(clerk, { cookie: settings });
    const cookie = await login();
    for (const _ of [1, 2]) {
      waitHours(hours - 0.5);
      expect(await visit(cookie)).toBe('ann');
    }
    const [entry] = (await clerk.range({ prefix: 'session/' })).entries;
    const life = await clerk.leases.timeToLive(entry?.lease ?? 0n);
    expect((life?.ttlMs ?? 0) / (hours * HOUR_MS)).toBeCloseTo(1, 1);
    waitHours(hours + 0.5);
    expect(await visit(cookie)).toBe('nobody');
  });
});

function open(clerk: Clerk) {
  const store = sessionStore(clerk, session);
  return (name: keyof typeof store, ...given: unknown[]): Promise<unknown> =>
    Reflect.apply(promisify(store[name]), store, given);
}

const sessionOf = (user: string, expires: Date | null = null) =>
  ({ user, cookie: { originalMaxAge: null, expires } }) as SessionData;

test('a touch neither undoes a change nor revives a session', async () => {
  const call = open(newClerk());
  await call('set', 'id', sessionOf('ann'));
  await Promise.all([call('touch', 'id', sessionOf('ann')), call('set', 'id', sessionOf('bob'))]);
  await call('touch', 'id', sessionOf('ann'));
  expect(await call('get', 'id')).toEqual(sessionOf('bob'));
  await Promise.all([call('touch', 'id', sessionOf('bob')), call('destroy', 'id')]);
  await call('touch', 'id', sessionOf('bob'));
  expect(await call('get', 'id')).toBeNull();
});

test('all, length and clear cover the live sessions and no other key', async () => {
  const clerk = newClerk();
  const call = open(clerk);
  await clerk.put('sessions', 'other');
  await call('set', 'a', sessionOf('ann'));
  await call('set', 'b', sessionOf('bob', new Date(0)));
  expect([await call('all'), await call('length')]).toEqual([{ a: sessionOf('ann') }, 1]);
  await call('clear');
  expect((await clerk.range({ prefix: '' })).entries).toMatchObject([{ key: 'sessions' }]);
});

test('failures reach the callback', async () => {
  const clerk = newClerk();
  const call = open(clerk);
  await clerk.put('session/id', 'other');
  await expect(call('get', 'id')).rejects.toThrow('holds other data');
  await expect(call('set', 'id', { big: 1n })).rejects.toThrow('BigInt');
});
