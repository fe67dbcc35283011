import { keyAfter, prefixRange } from '../../api/index.ts';
import type { Work } from '../../io/index.ts';
import type { StateView } from '../../kv/index.ts';
import { concatBytes, utf8Bytes, utf8String } from '../../lib/index.ts';
import { type JobPage, type Keys, listJobs } from '../../recipes/queue/index.ts';
import { queueStoreOf, type StoreParts } from './queue-store.ts';

/* Failed jobs are stored by id. The revisions of their keys give the order in which they failed. */

const PAGE_KEYS = 256;
const RANK_DIGITS = 16;

interface Failure {
  readonly id: string;
  /** Sorts like the time of the failure. It also serves as the cursor of a page. */
  readonly rank: string;
}

/**
 * A page of failed jobs, the newest first. It reads the key of every failed job, but only the
 * values of the page. The caller must have checked the right to read those keys.
 * @throws KvError
 */
export async function newestFailures(
  parts: StoreParts & { readonly rows: () => StateView },
  keys: Keys,
  { limit, after }: { readonly limit: number; readonly after?: string },
): Promise<JobPage> {
  const prefix = concatBytes([parts.namespace, utf8Bytes(keys.failed)]);
  const newest: Failure[] = [];
  function* select(): Work<void> {
    for (let range = prefixRange(prefix); ; yield) {
      const page = parts.rows().keys(range, PAGE_KEYS);
      for (const { key, row } of page) {
        const id = utf8String(key.subarray(prefix.length));
        const rank = `${String(row.modRevision).padStart(RANK_DIGITS, '0')}/${id}`;
        if (id !== null && (after === undefined || rank < after)) newest.push({ id, rank });
      }
      newest.sort((a, b) => (a.rank < b.rank ? 1 : -1)).splice(limit + 1);
      const last = page[PAGE_KEYS - 1];
      if (last === undefined) return;
      range = { ...range, from: keyAfter(last.key) };
    }
  }
  await parts.paced(select());
  const store = queueStoreOf(parts);
  async function* scan() {
    for (const { id } of newest) yield* (await store.range(keys.failed + id, {})).entries;
  }
  const { jobs, next } = await listJobs({ ...store, scan }, keys, 'failed', { limit });
  // If a job has left meanwhile, the list ends early although there may be more.
  const last = next === null ? newest[limit] : newest.find(({ id }) => id === next);
  return { jobs, next: last?.rank ?? null };
}
