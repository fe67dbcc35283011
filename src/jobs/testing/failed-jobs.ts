import { vi } from 'vitest';
import type { Queue } from '../../recipes/index.ts';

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

/** Adds a job to an empty queue. It passes the step `charge`, and fails in `printLabel`. */
export async function failAfterCheckpoint(jobs: Queue, id: string, text: string): Promise<void> {
  await jobs.add({ note: text, cents: 500 }, { id, group: 'ann' });
  const stop = new AbortController();
  await jobs.work(
    async function printLabel(_job, { step }) {
      await step('charge', () => ({ receipt: text }));
      throw new TypeError(text);
    },
    { attempts: 1, leaseTtlMs: 60_000, signal: stop.signal, onError: () => stop.abort() },
  );
}

/**
 * Works until the job is `delayed`, `failed` or `done`. Its step `charge` fails once with `text`.
 * It waits for the event `paid`, and ships. If the event is false, shipping fails, and it refunds.
 */
export async function runOrder(
  jobs: Queue,
  id: string,
  text: string,
  until: string,
): Promise<void> {
  const stop = new AbortController();
  let charges = 0;
  const working = jobs.work(
    async (_job, { step, waitFor }) => {
      await step('charge', () => (charges++ === 0 ? Promise.reject(new Error(text)) : 'receipt'));
      const isPaid = await waitFor('paid');
      try {
        return await step('ship', () => (isPaid ? 'parcel' : Promise.reject(new Error(text))));
      } catch (error) {
        await step('refund', () => 'refunded');
        throw error;
      }
    },
    { attempts: 2, backoffMs: 0, leaseTtlMs: 60_000, signal: stop.signal, onError() {} },
  );
  try {
    await vi.waitUntil(
      async () => {
        const job = await jobs.inspect(id);
        return job?.state === until && job.retryingStep === null;
      },
      { timeout: 60_000 },
    );
  } finally {
    stop.abort();
    await working;
  }
}
