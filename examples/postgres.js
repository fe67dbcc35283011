// A shop whose rows are in PostgreSQL, with its jobs and locks in Quorate. Start several, and kill
// them at any time: each order gets one payment and one invoice number, without gaps.
//
//   npm install pg
//   PGDATABASE=shop node examples/postgres.js [ORDER...]
//
// `tx` covers only Quorate's keys. So every statement here must be safe to repeat.
import { setTimeout as sleep } from 'node:timers/promises';
import pg from 'pg';
import { Clerk } from 'quorate';
import { queue, withLock, workflow } from 'quorate/recipes';

const db = new pg.Pool();
const clerk = await Clerk.connect({ endpoints: process.env.QUORATE_ENDPOINTS ?? '127.0.0.1:2379' });
// A finished job's id must outlast the longest outage of the outbox's relay.
const orders = queue(clerk, 'orders', { keepMs: 7 * 24 * 3_600_000 });
const shutdown = new AbortController();
for (const name of ['SIGINT', 'SIGTERM']) {
  process.on(name, () => {
    shutdown.abort();
    // Under `npm run`, one Ctrl-C arrives twice. Only a later one ends the process at once.
    setTimeout(() => process.removeAllListeners(name), 500).unref();
  });
}
const leaseTtlMs = Number(process.env.LEASE_TTL_MS ?? 10_000);

await db.query(`
  SELECT pg_advisory_xact_lock(1);
  CREATE TABLE IF NOT EXISTS orders (id text PRIMARY KEY);
  CREATE TABLE IF NOT EXISTS outbox (order_id text PRIMARY KEY);
  CREATE TABLE IF NOT EXISTS payments (key text PRIMARY KEY, order_id text NOT NULL);
  CREATE TABLE IF NOT EXISTS invoices (order_id text PRIMARY KEY, number integer NOT NULL);
  CREATE TABLE IF NOT EXISTS counter AS SELECT 0 AS number, 0::bigint AS token`);

/** The outbox: one statement stores the order together with the promise of its job. */
async function placeOrder(id) {
  await db.query(
    `WITH placed AS (INSERT INTO orders VALUES ($1) ON CONFLICT DO NOTHING RETURNING id)
     INSERT INTO outbox SELECT id FROM placed`,
    [id],
  );
}

/** A crash before the DELETE repeats the `add`. The queue ignores that id for its `keepMs`. */
async function relayOutbox({ signal }) {
  while (!signal.aborted) {
    const { rows } = await db.query('SELECT order_id AS id FROM outbox LIMIT 100');
    for (const { id } of rows) {
      await orders.add(null, { id });
      await db.query('DELETE FROM outbox WHERE order_id = $1', [id]);
    }
    if (rows.length === 0) await sleep(100);
  }
}

/** A step runs again if its process dies before the step is stored. Its `key` stays the same. */
async function pay(id, key) {
  await db.query('INSERT INTO payments VALUES ($1, $2) ON CONFLICT (key) DO NOTHING', [key, id]);
}

/** A paused holder may go on without its lock. The row then has a later token, and refuses it. */
async function invoice(id, token) {
  const read = await db.query('UPDATE counter SET token = $1 WHERE token <= $1 RETURNING number', [
    token,
  ]);
  if (read.rowCount === 0) throw new Error('the lock is lost');
  if ((await db.query('SELECT FROM invoices WHERE order_id = $1', [id])).rowCount > 0) return;
  const written = await db.query(
    `WITH fenced AS (UPDATE counter SET number = $2 WHERE token = $1 RETURNING number)
     INSERT INTO invoices SELECT $3, number FROM fenced`,
    [token, read.rows[0].number + 1, id],
  );
  if (written.rowCount === 0) throw new Error('the lock is lost');
}

async function fulfil({ id }, { step }) {
  await step('pay', async ({ key }) => {
    await pay(id, key);
    console.log(`paid ${id}`);
  });
  await step('invoice', ({ signal }) =>
    withLock(clerk, 'invoices', ({ fencingToken }) => invoice(id, fencingToken), {
      signal,
      leaseTtlMs,
    }),
  );
}

const options = { signal: shutdown.signal, leaseTtlMs };
await Promise.all([
  ...process.argv.slice(2).map(placeOrder),
  relayOutbox(options),
  orders.work(workflow(fulfil), { ...options, concurrency: 4, attempts: 25, backoffMsMax: 2_000 }),
]);
await clerk.close();
await db.end();
