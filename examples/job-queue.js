// Deposits that are booked once, even if a worker dies or a caller asks again.
//   node job-queue.js (a worker)      node job-queue.js ID:ACCOUNT:CENTS ... (a caller)
import { setTimeout as sleep } from 'node:timers/promises';
import { Clerk } from 'quorate';
import { once } from 'quorate/recipes';

const endpoints = process.env.QUORATE_ENDPOINTS ?? '127.0.0.1:2379,127.0.0.1:22379,127.0.0.1:32379';
const clerk = await Clerk.connect({ endpoints, requestTimeoutMs: 60_000 });
async function submit(job) {
  const { revision } = await clerk.put(`waiting/${job}`, job);
  for await (const { events } of await clerk.watch(`answers/${job}`, { fromRevision: revision })) {
    for (const { entry } of events) if (entry) return console.log(job, entry.value);
  }
}
async function deposit(tx, job) {
  const [id, account, cents] = job.split(':');
  if (!/^\d+$/.test(cents)) return 'refused: expected ID:ACCOUNT:CENTS';
  console.log(`booking ${id}`);
  await sleep(100); // The slow part of a real job goes here.
  const balance = Number(await tx.get(`balances/${account}`)) + Number(cents);
  tx.put(`balances/${account}`, String(balance));
  return String(balance);
}
async function work(take, idleMs) {
  for (;;) {
    const { entries } = await take();
    for (const { key, value: job } of entries) {
      const value = await once(clerk, job, ({ tx }) => deposit(tx, job), { leaseTtlMs: 3_000 });
      const answer = { put: `answers/${job}`, value, ttlMs: 60_000 };
      await clerk.txn({ success: [{ delete: key }, answer] });
    }
    if (entries.length === 0) await sleep(idleMs);
  }
}
const fresh = () => clerk.move({ prefix: 'waiting/' }, 'taken/');
// A dead worker's job stays in taken/. If its worker is alive, `once` only waits for the answer.
const unfinished = () => sleep(1_000).then(() => clerk.range({ prefix: 'taken/' }));
const jobs = process.argv.slice(2);
await Promise.all(jobs.length > 0 ? jobs.map(submit) : [work(fresh, 200), work(unfinished, 0)]);
await clerk.close();
