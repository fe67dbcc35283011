import { expect, test, vi } from 'vitest';
import { rangeOf } from '../request.ts';
import { World } from '../testing/world.ts';
import { parseEndpoint } from './endpoint.ts';
import { SideLink } from './side-link.ts';

test.each([
  ['own', 1],
  ['other', 0],
])("of answers from the %s life, %i reach the clerk's call", async (life, count) => {
  const { clock, random, cluster } = new World({ size: 1 });
  const inner = cluster.channels();
  const open: typeof inner.open = (endpoint, handlers) =>
    inner.open(endpoint, { ...handlers, onHello: (hello) => handlers.onHello({ ...hello, life }) });
  const place = { endpoint: parseEndpoint('m1:1') };
  const main = Object({ isOpen: true, hasUnsentPieces: true, life: 'own', place });
  const side = new SideLink({ clock, random, channels: { ...inner, open }, discover: false, main });
  const original = {
    call: Object({ timeoutMs: 1_000, promise: new Promise(() => {}) }),
    answer: vi.fn(),
    withdraw: vi.fn(),
  };
  const body = { type: 'query', query: { serializable: false, query: rangeOf('k', {}) } } as const;
  side.escort({ what: 'get', body, local: false, executed: null }, original);
  await clock.advanceAsync(1_000);
  expect(original.answer).toHaveBeenCalledTimes(count);
});
