import type { Queue } from '../index.ts';

/** Adds jobs with these ids to an empty queue, and lets each fail with the message. */
export async function failJobs(
  jobs: Queue,
  ids: readonly string[],
  message: string,
): Promise<void> {
  await Promise.all(ids.map((id) => jobs.add({ of: id }, { id })));
  const stop = new AbortController();
  let failures = 0;
  await jobs.work(() => Promise.reject(new Error(message)), {
    concurrency: 50,
    attempts: 1,
    leaseTtlMs: 60_000,
    signal: stop.signal,
    onError: () => ++failures === ids.length && stop.abort(),
  });
}
