/**
 * One process of the application. It runs the manual's examples, and each `replace` below is a
 * difference from the printed code: other ids, shorter times, and `onError`. Without `onError`,
 * each failure of the partner would be a process warning. The clerk has the default options.
 *
 * Errors end the process or go to its parent, and warnings go to standard error.
 */
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { inspect } from 'node:util';
import { example } from './examples.js';

/**
 * @typedef {object} Setup The only argument, as JSON.
 * @property {string} dist
 * @property {import('../../src/client/index.ts').ClerkOptions} clerkOptions
 * @property {string} partnerUrl
 * @property {number} periodSeconds Of the schedules, the leader's loop and a delivery.
 *
 * @typedef {{ number: number, kind: keyof typeof HANDLERS, fields: object }} Request
 * @typedef {{ type: 'ready' }
 *   | { type: 'answer', number: number, value?: unknown, error?: string }
 *   | { type: 'error', error: string }
 *   | { type: 'change', key: string, revision: number, value: string }} Message
 */

const QUEUES = ['payments', 'orders', 'mail', 'reports'];
const WITH_ON_ERROR = { 'signal: shutdown.signal': 'onError, signal: shutdown.signal' };

class PartnerError extends Error {}

/** @type {Setup} */
const { dist, clerkOptions, partnerUrl, periodSeconds } = JSON.parse(process.argv[2] ?? '');
/** @type {typeof import('../../src/client/index.ts')} */
const { Clerk, KvError } = await import(pathToFileURL(join(dist, 'client/index.js')).href);
/** @type {typeof import('../../src/recipes/index.ts')} */
const recipes = await import(pathToFileURL(join(dist, 'recipes/index.js')).href);

const clerk = (await Clerk.connect(clerkOptions)).within('app/');
await clerk.ready();
const shutdown = new AbortController();
const periodMs = 1_000 * periodSeconds;
const nowMs = () => Number(process.hrtime.bigint()) / 1e6;
/** @param {Message} message */
const send = (message) => process.send?.(message);

/** @param {unknown} error */
function textOf(error) {
  return error instanceof KvError ? `${error.code}: ${error.message}` : inspect(error);
}

/** @param {unknown} error */
function onError(error) {
  if (!(error instanceof PartnerError)) send({ type: 'error', error: textOf(error) });
}

/** @param {Omit<import('./partner.js').Call, 'sentMs'>} call @param {AbortSignal | null} signal */
async function callPartner(call, signal = null) {
  const body = JSON.stringify({ ...call, sentMs: nowMs() });
  const answer = await fetch(partnerUrl, { method: 'POST', body, signal });
  const receipt = await answer.json();
  if (!answer.ok) throw new PartnerError(`the partner said ${answer.status}`);
  return receipt;
}

/** The names that the examples leave to their reader. */
const names = {
  ...{ ...recipes, clerk, shutdown, sleep, onError },
  console: { log() {} },
  /**
   * @param {{ order: string }} data
   * @param {{ idempotencyKey: string, signal: AbortSignal }} how
   */
  charge: ({ order }, { idempotencyKey, signal }) =>
    callPartner({ action: 'charge', subject: order, key: idempotencyKey }, signal),
  /** @param {string} subject @param {string} key */
  ship: (subject, key) => callPartner({ action: 'ship', subject, key }),
  /** @param {{ subject: string }} receipt @param {string} key */
  refund: ({ subject }, key) => callPartner({ action: 'refund', subject, key }),
  buildReport: async () => `made by process ${process.pid}`,
  /** @param {string} _report @param {{ idempotencyKey?: string }} how */
  async sendMail(_report, { idempotencyKey }) {
    if (idempotencyKey === undefined) throw new Error('a scheduled run has no key');
  },
  /**
   * It retries, because an error of the work ends `whileLeader`.
   * @param {{ signal: AbortSignal }} how
   */
  async fetchRates({ signal }) {
    for (const key = randomUUID(); ; await sleep(100, null, { signal })) {
      try {
        return await callPartner({ action: 'rates', subject: 'rates', key }, signal);
      } catch (error) {
        if (!(error instanceof PartnerError)) throw error;
      }
    }
  },
};

const SERVICES = [
  example('JOBS.md', 'payments.work(', {
    to: 'const { id } =',
    replace: WITH_ON_ERROR,
    returns: 'worker',
  }),
  example('WORKFLOWS.md', "'orders').work(", {
    replace: { ...WITH_ON_ERROR, "'delivery', 7 * DAY": `'delivery', ${periodMs}` },
  }),
  example('JOBS.md', 'reports.schedule(', { replace: { '60_000': `${periodMs}` } }),
  example('RECIPES.md', 'await schedule(', {
    replace: { ...WITH_ON_ERROR, '0 3 * * *': `*/${periodSeconds} * * * * *` },
  }),
  example('RECIPES.md', 'await whileLeader(', { replace: { '60_000': `${periodMs}` } }),
];

const pay = example('JOBS.md', 'payments.work(', {
  from: 'const { id } =',
  replace: { 'cents: 500': 'cents: 500, order', "'order-7'": 'order', "'ann'": 'account' },
  returns: 'receipt',
});
const notify = example('WORKFLOWS.md', ".send('order-7'", {
  replace: { "'order-7'": 'id', "'paid'": "'approved'" },
  returns: 'sent',
});
const deposit = example('RECIPES.md', 'await once(', { returns: 'receipt' });
const invoice = example('RECIPES.md', 'await withLock(', {});
const [payments, orders] = [recipes.queue(clerk, 'payments'), recipes.queue(clerk, 'orders')];

const HANDLERS = {
  /** @param {object} fields */
  pay: (fields) => pay({ ...names, ...fields, payments }),
  /** @param {object} fields */
  notify: (fields) => notify({ ...names, ...fields }),
  /** @param {object} fields */
  deposit: (fields) => deposit({ ...names, ...fields }),
  invoice: () => invoice(names),
  /** Returns the times at which the `add` began and ended. @param {{ id?: string }} fields */
  async order({ id = '' }) {
    const startMs = nowMs();
    await orders.add({}, { id, keepHistory: true, keepMs: 7 * 86_400_000 });
    return { startMs, endMs: nowMs() };
  },
  /** Counts a queue after those that add to it, so that it misses no job. */
  async countPending() {
    let pending = 0;
    for (const name of QUEUES) {
      const { ready, waiting, delayed, running } = await recipes.queue(clerk, name).counts();
      pending += ready + waiting + delayed + running;
    }
    return pending;
  },
  ping: async () => null,
};

/** Works on a queue for which the manual prints no worker. @param {string} name */
function storeJobs(name) {
  return recipes
    .queue(clerk, name)
    .work(
      ({ id, data }, { tx }) => void tx.put(`done/${name}/${id}`, data ?? null, { as: 'json' }),
      { concurrency: 20, onError, signal: shutdown.signal },
    );
}

/** @param {Awaited<ReturnType<typeof clerk.watch>>} watch */
async function forwardChanges(watch) {
  for await (const { events } of watch) {
    for (const event of events) {
      if (event.type !== 'put') throw new Error(`a watch saw the deletion of ${event.key}`);
      const { key, modRevision, value } = event.entry;
      send({ type: 'change', key: `${key}`, revision: modRevision, value: `${value}` });
    }
  }
}

/** @type {Set<Promise<unknown>>} */
const answers = new Set();
process.on('message', (/** @type {Request} */ { number, kind, fields }) => {
  const answer = HANDLERS[kind](fields).then(
    (value) => send({ type: 'answer', number, value }),
    (error) => send({ type: 'answer', number, error: textOf(error) }),
  );
  answers.add(answer);
  void answer.then(() => answers.delete(answer));
});
// No process may outlive a parent that was killed.
process.on('disconnect', () => shutdown.signal.aborted || process.exit(1));

const watches = [await clerk.watch({ prefix: 'receipts/' }), await clerk.watch('rates')];
const forwarding = Promise.all(watches.map(forwardChanges));
const services = Promise.all([
  ...SERVICES.map((service) => service(names)),
  ...['mail', 'reports'].map(storeJobs),
]);
const terminated = once(process, 'SIGTERM');
send({ type: 'ready' });

await terminated;
shutdown.abort();
await Promise.all([services, ...answers]);
await clerk.close();
await forwarding;
// The process must now end by itself, which shows that the clerk has left no handle open.
process.channel?.unref();
