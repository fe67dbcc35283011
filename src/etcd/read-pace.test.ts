import { expect, test } from 'vitest';
import { ManualClock } from '../io/testing/manual-clock.ts';
import { ReadPace } from './read-pace.ts';

/** The pauses after 100 pieces of a read, of which each takes a quarter of a millisecond. */
function pausesMs(isWrittenAt: (piece: number) => boolean): number[] {
  const clock = new ManualClock();
  const feed = { revision: 1 };
  const pace = new ReadPace(clock, feed);
  return Array.from({ length: 100 }, (_, piece) => {
    clock.advance(0.25);
    if (isWrittenAt(piece)) feed.revision++;
    const startMs = clock.nowMs();
    let mayProceed = false;
    pace.later(() => {
      mayProceed = true;
    });
    expect(mayProceed).toBe(false);
    clock.advance(0);
    for (let ms = 0; !mayProceed && ms < 100; ms++) clock.advance(1);
    return clock.nowMs() - startMs;
  }).filter((ms) => ms > 0);
}

test('a large read never pauses without writes', () => {
  expect(pausesMs(() => false)).toEqual([]);
});

test('beside steady writes, it pauses after every millisecond of work', () => {
  expect(pausesMs(() => true)).toEqual(Array.from({ length: 25 }, () => 3));
});

test('a single write costs it a single pause', () => {
  expect(pausesMs((piece) => piece === 50)).toEqual([3]);
});
