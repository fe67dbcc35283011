import fc from 'fast-check';
import { expect, test } from 'vitest';
import { sized } from '../io/testing/variables.ts';
import { converge, lagging, narrowLink } from './testing/catch-up.ts';

const WINDOW = 16;
const CHUNK_BYTES = 8;

test('a loss on a slow link costs a few windows, however long the snapshot is', () => {
  const link = fc.record({
    chunkMs: fc.oneof(fc.integer({ min: 10, max: 500 }), fc.integer({ min: 500, max: 2_500 })),
    lostFrom: fc.nat(30),
    lost: fc.integer({ min: 1, max: WINDOW }),
  });
  const property = fc.property(link, ({ chunkMs, lostFrom, lost }) => {
    const snapshotLimits = { windowBytesMax: WINDOW * CHUNK_BYTES };
    const { group } = lagging({ seed: 1, snapshotLimits, chunkBytesMax: CHUNK_BYTES });
    const sent: number[] = [];
    group.filter = (message) => {
      if (message.type !== 'snapshotChunk' || message.data.length === 0) return true;
      const count = sent.push(message.sequence);
      return count <= lostFrom || count > lostFrom + lost;
    };
    narrowLink(group, (message) =>
      message.type === 'snapshotChunk' ? (message.data.length / CHUNK_BYTES) * chunkMs : null,
    );
    group.heal();
    const hasArrived = converge(group, 30_000 + 300 * chunkMs);
    group.close();
    expect(hasArrived).toBe(true);
    const chunks = new Set(sent).size;
    expect(chunks).toBeGreaterThan(8 * WINDOW);
    expect(sent.length - chunks).toBeLessThanOrEqual(6 * WINDOW);
  });
  fc.assert(property, { numRuns: sized({ quick: 4, wide: 40 }), endOnFailure: true });
});
