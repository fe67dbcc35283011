import assert from 'node:assert/strict';
import type { Clerk } from '../../src/client/index.ts';

/* Judges a drained queue `q` whose handlers append `ID ` to `log/GROUP`, or else to `log/ID`. */

export interface Wish {
  readonly hasChild?: boolean;
  readonly failsOnce?: boolean;
}

/** A job that a producer tried to add. Times are ticks of one counter. */
export interface Tried {
  readonly id: string;
  readonly group: string | null;
  readonly data: Wish;
  readonly beganAt: number;
  /** Null until an add was acknowledged. */
  endedAt: number | null;
}

/** Returns the number of commits. */
export async function audit(clerk: Clerk, tried: readonly Tried[]): Promise<number> {
  const logs = await clerk.range({ prefix: 'log/' });
  const log = logs.entries.flatMap(({ value }) => value.trim().split(' '));
  const repeated = log.filter((id, at) => log.indexOf(id) !== at);
  assert.deepEqual(repeated, [], `jobs committed twice: ${repeated}`);
  const due = tried.filter(({ id, endedAt }) => endedAt !== null || log.includes(id));
  const ids = due.flatMap(({ id, data }) => (data.hasChild ? [id, `${id}.child`] : [id]));
  assert.deepEqual(log.toSorted(), ids.sort(), 'jobs were lost or invented');
  for (const first of due) {
    for (const { id, group, beganAt } of due) {
      if (group === null || group !== first.group || (first.endedAt ?? beganAt) >= beganAt)
        continue;
      assert.ok(log.indexOf(first.id) < log.indexOf(id), `${id} overtook ${first.id}`);
    }
  }
  const { entries } = await clerk.range({ prefix: 'queue/' });
  const isKeptResult = ({ key, lease }: (typeof entries)[number]): boolean =>
    key.startsWith('queue/q/id/') && lease !== undefined;
  assert.deepEqual(
    entries.filter((entry) => !isKeptResult(entry)).map(({ key }) => key),
    [],
    'keys leaked',
  );
  return log.length;
}
