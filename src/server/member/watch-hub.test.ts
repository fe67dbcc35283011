import { expect, test } from 'vitest';
import { encodeCommand, type Operation, singleKey } from '../../api/index.ts';
import { Pacer } from '../../io/index.ts';
import { ManualClock } from '../../io/testing/manual-clock.ts';
import { KvStateMachine } from '../../kv/index.ts';
import { atOnce, rethrow, utf8Bytes } from '../../lib/index.ts';
import { memoryStore } from '../../store/index.ts';
import { MemberFeed } from './feed.ts';
import { openWatchHub } from './watch-hub.ts';

test('a turn that applies writes and their compaction ends no watcher', () => {
  const clock = new ManualClock();
  const machine = new KvStateMachine({ store: memoryStore() });
  const state: Parameters<typeof openWatchHub>[0] = { machine, onApplying: null };
  const feed = new MemberFeed({ machine: () => machine, isOpen: () => true });
  const hub = openWatchHub(state, feed, { io: { clock }, pacer: new Pacer(clock) });
  let index = 0;
  const apply = (operation: Operation): void => {
    const commands = [encodeCommand({ type: 'operation', session: null, operation })];
    const preparation = state.onApplying?.(commands) ?? null;
    if (preparation !== null) atOnce(preparation);
    machine.apply({ index: ++index, term: 1, timeMs: 0, commands, conf: null });
    feed.applied();
  };
  const told: string[] = [];
  for (const name of ['idle', 'busy']) {
    const follower = {
      range: singleKey(utf8Bytes(name)),
      prevKv: false,
      isBlocked: () => false,
      onEvents: (events: readonly unknown[]) => void told.push(`${name}: ${events.length} events`),
      onPart: () => expect.unreachable(),
      onCompacted: () => void told.push(`${name}: compacted`),
      onFailure: rethrow,
    };
    hub.add(follower, 2);
  }
  const key = utf8Bytes('busy');
  for (let i = 0; i < 5; i++) apply({ type: 'put', key, value: key, prevKv: false });
  expect(told).toEqual([]);
  apply({ type: 'compact', revision: 6 });
  clock.advance(0);
  expect(told).toEqual(['busy: 5 events']);
});
