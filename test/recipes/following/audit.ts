import { expect } from 'vitest';
import type { Clerk } from '../../../src/client/index.ts';

/** One write of a job's status, or its deletion. */
export interface Written {
  readonly id: string;
  readonly status: { state: string; attempts: number; progress?: unknown; error?: string } | null;
}

/** A change as one line. The listeners store these. */
export function lineOf({ id, status }: Written): string {
  return `${id} ${status?.state} ${status?.attempts} ${status?.progress}`;
}

/** Reads each write of the statuses of a queue from the store's history, without `watchJobs`. */
export async function historyOf(clerk: Clerk, name: string): Promise<Written[]> {
  const prefix = `queue/${name}/id/`;
  const { revision: last } = await clerk.range('any');
  const all: Written[] = [];
  const watch = await clerk.watch({ prefix }, { fromRevision: 1, progress: true });
  for await (const { revision, events } of watch) {
    for (const event of events) {
      const { key, value } = event.type === 'put' ? event.entry : { ...event, value: 'null' };
      all.push({ id: key.slice(prefix.length), status: JSON.parse(value) });
    }
    if (revision >= last) break;
  }
  return all;
}

/** Each failure in the history must have counted `cleaned/ID` up by one. Returns their number. */
export async function auditFailures(clerk: Clerk, history: readonly Written[]): Promise<number> {
  const failures = history.filter(({ status }) => status?.state === 'failed');
  const [wanted, got] = [new Map<string, number>(), new Map<string, number>()];
  for (const { id } of failures)
    wanted.set(`cleaned/${id}`, (wanted.get(`cleaned/${id}`) ?? 0) + 1);
  for await (const { key, value } of clerk.scan({ prefix: 'cleaned/' }))
    got.set(key, Number(value));
  expect(got).toEqual(wanted);
  return failures.length;
}

/** The lines that the listeners have stored below `seen/`, in order. */
export async function seenLines(clerk: Clerk): Promise<string[]> {
  const batches: string[][] = [];
  for await (const { value } of clerk.scan({ prefix: 'seen/' })) batches.push(JSON.parse(value));
  return batches.flat();
}
