/** Runs a real Kubernetes API server on a cluster, and times requests for ConfigMaps. */
import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { request } from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { importFrom, startProgram } from '../clusters.js';
import { median } from '../measure.js';

export const KUBE_APISERVER = process.env.KUBE_APISERVER || 'kube-apiserver';
const HOST = '127.0.0.1';
const NAMESPACE = '/api/v1/namespaces/default';

/** @typedef {(method: string, path: string, body?: object) => Promise<string>} Call */

/**
 * @param {import('./round.js').Run} run
 * @param {(call: Call) => Promise<void>} use runs while the API server is up
 */
export async function withApiServer({ cluster, directory, dist }, use) {
  const { findFreePorts } = await importFrom(dist, 'cli/cluster');
  const [port] = await findFreePorts(1);
  const token = randomUUID();
  const [keyPath, tokensPath] = [join(directory, 'accounts.key'), join(directory, 'tokens.csv')];
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  writeFileSync(keyPath, privateKey.export({ type: 'sec1', format: 'pem' }));
  writeFileSync(tokensPath, `${token},bench,bench,system:masters\n`);
  const server = startProgram(KUBE_APISERVER, join(directory, 'kube-apiserver.log'), {
    'etcd-servers': cluster.urls.join(','),
    'bind-address': HOST,
    'advertise-address': HOST,
    'endpoint-reconciler-type': 'none', // The other types refuse a loopback address.
    'secure-port': port,
    'cert-dir': directory,
    'token-auth-file': tokensPath,
    'anonymous-auth': 'false',
    'service-account-issuer': `https://${HOST}:${port}`,
    'service-account-key-file': keyPath,
    'service-account-signing-key-file': keyPath,
    'service-cluster-ip-range': '192.0.2.0/24', // These addresses are only stored, never dialed.
  });
  // The server creates its certificate while it starts.
  const connect = () =>
    clientOf({ port, token, ca: readFileSync(join(directory, 'apiserver.crt'), 'utf8') });
  try {
    await server.ready(async () => {
      for (const path of ['/readyz', NAMESPACE]) await connect()('GET', path);
      return true;
    });
    await use(connect());
  } finally {
    await server.kill();
  }
}

/** @param {{ port: number, token: string, ca: string }} server @returns {Call} */
function clientOf({ port, token, ca }) {
  const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' };
  return async (method, path, body) => {
    const sent = request({ host: HOST, port, ca, method, path, headers, timeout: 60_000 });
    sent.on('timeout', () => sent.destroy(new Error(`${method} ${path} took more than 60 s`)));
    const [answer] = await once(sent.end(JSON.stringify(body)), 'response');
    const said = await text(answer);
    if (answer.statusCode < 300) return said;
    throw new Error(`${method} ${path} failed with ${answer.statusCode}: ${said}`);
  };
}

/**
 * Creates `count` ConfigMaps, then updates them, then reads them. Returns the median times.
 * @param {Call} call @param {number} count
 * @returns {Promise<{ create: number, update: number, get: number }>}
 */
export async function configMapsMs(call, count) {
  const maps = Array.from({ length: count }, () => ({ metadata: { name: randomUUID() } }));
  const time = async (method, value) => {
    const latenciesMs = [];
    for (const [at, map] of maps.entries()) {
      const path = `${NAMESPACE}/configmaps${method === 'POST' ? '' : `/${map.metadata.name}`}`;
      const body = method === 'GET' ? undefined : { ...map, data: { value } };
      const startMs = performance.now();
      const said = await call(method, path, body);
      latenciesMs.push(performance.now() - startMs);
      maps[at] = JSON.parse(said);
      if (maps[at].data.value !== value) throw new Error(`${method} ${path} is wrong: ${said}`);
    }
    return median(latenciesMs);
  };
  const [first, second] = ['a'.repeat(128), 'b'.repeat(128)];
  return {
    create: await time('POST', first),
    update: await time('PUT', second),
    get: await time('GET', second),
  };
}
