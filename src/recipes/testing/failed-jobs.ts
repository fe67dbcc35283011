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

/** Adds a job to an empty queue. It passes the checkpoint `charge`, and fails in `printLabel`. */
export async function failAfterCheckpoint(jobs: Queue, id: string, text: string): Promise<void> {
  await jobs.add({ note: text, cents: 500 }, { id, group: 'ann' });
  const stop = new AbortController();
  await jobs.work(
    async function printLabel(_job, { checkpoint }) {
      await checkpoint('charge', () => ({ receipt: text }));
      throw new TypeError(text);
    },
    { attempts: 1, leaseTtlMs: 60_000, signal: stop.signal, onError: () => stop.abort() },
  );
}
