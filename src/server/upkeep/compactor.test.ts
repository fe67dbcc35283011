import { afterEach, expect, test } from 'vitest';
import { silentLog } from '../../io/index.ts';
import { ManualClock } from '../../io/testing/manual-clock.ts';
import { Compactor } from './compactor.ts';
import type { AutoCompactionPolicy } from './policies.ts';

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;

class Scene {
  readonly clock = new ManualClock();
  readonly compacted: number[] = [];
  readonly compaction: Compactor;
  readonly disk = { isNearlyFull: false, isAtReserve: false };
  holds: number[] = [];
  revision = 1;
  leads = true;

  constructor(retention: AutoCompactionPolicy | null) {
    const usage = {
      flushedBytes: 0,
      storedBytes: 0,
      freedRevision: 0,
      exceedsAllowance: false,
      oldestHold: (from: number) => this.holds.find((revision) => revision >= from) ?? null,
    };
    this.compaction = new Compactor({
      clock: this.clock,
      log: silentLog,
      retention,
      quotaBytes: 0,
      usage,
      disk: this.disk,
      isOverdue: () => false,
      isFull: () => false,
      leads: () => this.leads,
      machine: () => ({ revision: this.revision, compactRevision: usage.freedRevision }),
      compact: (revision, done) => {
        this.compacted.push(revision);
        usage.freedRevision = revision;
        done();
      },
    });
  }

  /** A hundred revisions each minute. */
  pass(minutes: number): void {
    for (let i = 0; i < minutes; i++) {
      this.revision += 100;
      this.clock.advance(MINUTE_MS);
    }
  }
}

let scene: Scene;
afterEach(() => scene.compaction.close());

test('by revision: all but the newest stay readable, looked at every five minutes', () => {
  scene = new Scene({ mode: 'revision', retention: 1000 });
  scene.pass(9);
  expect(scene.compacted).toEqual([]);
  scene.pass(11);
  expect(scene.compacted).toEqual([1, 501, 1001]);
});

test('by time: what was replaced longer ago than the retention goes', () => {
  scene = new Scene({ mode: 'periodic', retentionMs: HOUR_MS });
  scene.pass(65);
  expect(scene.compacted).toEqual([]);
  scene.pass(6);
  // The check at minute 66 finds the revision of minute 6.
  expect(scene.compacted).toEqual([601]);
  scene.pass(60);
  expect(scene.compacted).toHaveLength(11);
  expect(scene.compacted.at(-1)).toBe(6601);
});

test('only the leader acts, and a new one goes on at once', () => {
  scene = new Scene({ mode: 'periodic', retentionMs: HOUR_MS });
  scene.leads = false;
  scene.pass(120);
  expect(scene.compacted).toEqual([]);
  scene.leads = true;
  scene.pass(6);
  expect(scene.compacted).toHaveLength(1);
});

test('nothing happens while nothing changes', () => {
  scene = new Scene({ mode: 'revision', retention: 10 });
  scene.revision = 500;
  scene.clock.advance(24 * HOUR_MS);
  expect(scene.compacted).toEqual([490]);
});

test('a retention stops at the oldest hold, and goes on when that ends', () => {
  scene = new Scene({ mode: 'revision', retention: 1 });
  scene.holds = [200, 300];
  scene.pass(20);
  expect(scene.compacted).toEqual([200]);
  scene.holds = [];
  scene.pass(5);
  expect(scene.compacted).toEqual([200, 2500]);
});

test('a nearly full disk keeps an hour and the holds, until it reaches its reserve', () => {
  scene = new Scene(null);
  scene.holds = [200];
  scene.pass(100);
  expect(scene.compacted).toEqual([]);
  scene.disk.isNearlyFull = true;
  scene.pass(9);
  scene.disk.isAtReserve = true;
  scene.pass(1);
  expect(scene.compacted).toEqual([200, 5001]);
});
