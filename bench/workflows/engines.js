/** Runs the workflow on each engine. All of them keep a finished workflow's history. */
import { once } from 'node:events';
import { createServer } from 'node:http2';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { loadRecipes } from '../harness/build.js';
import { connect } from '../harness/clusters.js';
import { sleep, until } from '../harness/loops.js';
import { EVENT_VALUE, flow } from './flow.js';

/**
 * @import { Input } from './flow.js'
 * @typedef {{ urls: string[], dist: string, packages: string, outstanding: number }} Target
 *
 * @typedef {object} Engine
 * @property {(input: Input) => Promise<unknown>} run Starts a workflow, and awaits its result.
 * @property {(id: string) => Promise<unknown>} send
 */

const DAY_MS = 86_400_000;
/** By default, Restate keeps a waiting workflow in memory for a minute. */
export const SUSPENDS_AFTER_MS = 300;

/** @param {Target} target @param {string} name */
function load({ packages }, name) {
  return createRequire(join(packages, 'package.json'))(name);
}

/** @param {Target} target @returns {Promise<Engine>} */
export async function quorate({ urls, dist, outstanding }) {
  const recipes = await loadRecipes(dist);
  const clerk = await connect({ dist, urls, store: 'quorate', clerks: [] });
  const jobs = recipes.queue(clerk, 'flows', { keepMs: DAY_MS, keepHistory: true });
  /** @type {import('../../src/recipes/index.ts').JobHandler} */
  const handler = ({ data }, { step, sleep, waitFor }) =>
    flow(/** @type {Input} */ (data), { step, sleep, event: () => waitFor('go') });
  void jobs.work(recipes.workflow(handler), { concurrency: outstanding });
  return {
    async run(input) {
      await jobs.add(input, { id: input.id });
      return await jobs.result(input.id);
    },
    send: (id) => jobs.send(id, 'go', EVENT_VALUE),
  };
}

/** @param {Target} target @returns {Promise<Engine>} */
export async function dbos(target) {
  const { DBOS } = load(target, '@dbos-inc/dbos-sdk');
  /** @type {import('./flow.js').Calls} */
  const calls = {
    step: (name, work) => DBOS.runStep(work, { name }),
    sleep: (_name, ms) => DBOS.sleep(ms),
    event: () => DBOS.recv('go', { timeoutSeconds: 600 }),
  };
  const main = DBOS.registerWorkflow((/** @type {Input} */ input) => flow(input, calls), {
    name: 'flow',
  });
  DBOS.setConfig({
    ...{ name: 'flows', systemDatabaseUrl: target.urls[0], systemDatabasePoolSize: 20 },
    ...{ enableOTLP: false, runAdminServer: false, logLevel: 'error' },
  });
  await DBOS.launch();
  return {
    async run(input) {
      const handle = await DBOS.startWorkflow(main, { workflowID: input.id })(input);
      return await handle.getResult();
    },
    send: (id) => DBOS.send(id, EVENT_VALUE, 'go'),
  };
}

/** @param {Target} target @returns {Promise<Engine>} */
export async function restate(target) {
  process.env['RESTATE_LOGGING'] = 'ERROR';
  const sdk = load(target, '@restatedev/restate-sdk');
  /** @type {Record<string, (context: any, input: Input) => Promise<unknown>>} */
  const handlers = {
    run: (context, input) =>
      flow(input, {
        step: (name, work) => context.run(name, work),
        sleep: (_name, ms) => context.sleep(ms),
        event: () => context.promise('go'),
      }),
    go: (context) => context.promise('go').resolve(EVENT_VALUE),
  };
  const services = [
    sdk.workflow({ name: 'busy', handlers }),
    sdk.workflow({ name: 'idle', handlers, options: { inactivityTimeout: SUSPENDS_AFTER_MS } }),
  ];
  const server = createServer(sdk.createEndpointHandler({ services })).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const [admin, ...urls] = target.urls;
  const body = JSON.stringify({ uri: `http://127.0.0.1:${Object(server.address()).port}` });
  const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body };
  await until('the deployment', async () => (await fetch(`${admin}/deployments`, request)).ok);
  for (const url of urls) {
    const health = async () => await (await fetch(`${url}/restate/health`)).text();
    await until('the services', async () => (await health()).includes('idle'));
  }
  // A new cluster may still move its leader, which repeats steps.
  if (urls.length > 1) await sleep(3_000);
  const clients = urls.map((url) =>
    load(target, '@restatedev/restate-sdk-clients').connect({ url }),
  );
  let calls = 0;
  /** @param {string} name @param {string} id */
  const clientOf = (name, id) => clients[calls++ % clients.length].workflowClient({ name }, id);
  return {
    run: (input) => clientOf(input.waits ? 'idle' : 'busy', input.id).run(input),
    send: (id) => clientOf('idle', id).go(),
  };
}
