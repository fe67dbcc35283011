import type { Entry } from '../../client/index.ts';
import { asPartial } from '../../client/internal.ts';
import { MOVED_JOBS_MAX } from '../records/batches.ts';
import type { Access } from '../records/lookup.ts';

/**
 * Changes the jobs of a prefix page by page, and returns their number. `change` starts the requests
 * for a page. Each gives the number of jobs that it has changed. The count begins at `changed`.
 * @throws KvError that says how many jobs were changed.
 */
export async function changePages(
  queue: Access,
  prefix: string,
  { changed = 0, keysOnly = false, limit = MOVED_JOBS_MAX },
  change: (page: readonly Entry[]) => Promise<number | boolean>[],
): Promise<number> {
  let count = changed;
  for (let after: string | undefined; ;) {
    const page: Entry[] = [];
    let requests: ReturnType<typeof change> = [];
    try {
      for await (const entry of queue.scan(prefix, { after, limit, keysOnly })) page.push(entry);
      requests = change(page);
    } catch (error) {
      failWith(error, count);
    }
    count = await countChanges(count, requests);
    if (page.length < limit) return count;
    after = page.at(-1)?.key.slice(prefix.length);
  }
}

/** Adds the jobs that these requests change to `before`. @throws KvError as `changePages`. */
export async function countChanges(
  before: number,
  requests: readonly Promise<number | boolean>[],
): Promise<number> {
  let count = before;
  const ends = await Promise.allSettled(requests);
  for (const end of ends) if (end.status === 'fulfilled') count += Number(end.value);
  const errors: unknown[] = ends.flatMap((end) => (end.status === 'rejected' ? [end.reason] : []));
  // The fate of one request does not tell that of the others, so no error can be resolved.
  const doubt = errors.find((error) => Object(error).outcome === 'unknown');
  if (errors.length > 0) failWith(doubt ?? errors[0], count, doubt !== undefined);
  return count;
}

function failWith(error: unknown, count: number, mayHaveChanged = false): never {
  const done = `at least ${count} jobs were changed: call again for the others`;
  throw count > 0 || mayHaveChanged ? asPartial(error, done) : error;
}
