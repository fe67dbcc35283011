/** Runs a real Kubernetes API server on a cluster, and times requests for ConfigMaps. */
import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { request } from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { findFreePorts } from '../harness/build.js';
import { foreignServer, startMember } from '../harness/clusters.js';
import { repeat } from '../harness/loops.js';

export const KUBE_APISERVER = process.env['KUBE_APISERVER'] || 'kube-apiserver';
const HOST = '127.0.0.1';
const NAMESPACE = '/api/v1/namespaces/default';

/** @typedef {(method: string, path: string, body?: object) => Promise<string>} Call */

/** @param {import('../harness/clusters.js').Cluster} cluster */
export async function startApiServer({ urls, directory }) {
  const [port] = await findFreePorts(1);
  const token = randomUUID();
  const [keyPath, tokensPath] = [join(directory, 'accounts.key'), join(directory, 'tokens.csv')];
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  writeFileSync(keyPath, privateKey.export({ type: 'sec1', format: 'pem' }));
  writeFileSync(tokensPath, `${token},bench,bench,system:masters\n`);
  const flags = {
    'etcd-servers': urls.join(','),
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
  };
  // The server creates its certificate while it starts.
  const connect = () =>
    clientOf({ port, token, ca: readFileSync(join(directory, 'apiserver.crt'), 'utf8') });
  const isReady = async () => {
    for (const path of ['/readyz', NAMESPACE]) await connect().call('GET', path);
    return true;
  };
  const logPath = join(directory, 'kube-apiserver.log');
  const server = foreignServer(KUBE_APISERVER, { flags, logPath, isReady });
  await startMember(server);
  return { server, url: `https://${HOST}:${port}`, token, ...connect() };
}

/** @param {{ port: number | undefined, token: string, ca: string }} server */
function clientOf({ port, token, ca }) {
  const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' };
  /** @type {(...call: Parameters<Call>) => Promise<import('node:http').IncomingMessage>} */
  const open = async (method, path, body) => {
    const sent = request({ host: HOST, port, ca, method, path, headers, timeout: 60_000 });
    sent.on('timeout', () => sent.destroy(new Error(`${method} ${path} took more than 60 s`)));
    const [answer] = await once(sent.end(JSON.stringify(body)), 'response');
    if (answer.statusCode < 300) return answer;
    throw new Error(`${method} ${path} failed with ${answer.statusCode}: ${await text(answer)}`);
  };
  /** @type {Call} */
  const call = async (method, path, body) => text(await open(method, path, body));
  return { open, call };
}

/**
 * Creates `count` ConfigMaps, then updates them, then reads them. Returns the median times.
 * @param {Call} call @param {number} count
 */
export async function configMapsMs(call, count) {
  const names = Array.from({ length: count }, () => randomUUID());
  /** @type {string[]} The server's last answer about each map. */
  const answers = [];
  /** @param {string} method @param {string} value */
  const time = async (method, value) => {
    const bodies = names.map((name, at) => ({
      ...(method === 'POST' ? { metadata: { name } } : JSON.parse(answers[at] ?? '')),
      data: { value },
    }));
    const { p50 } = await repeat({ calls: count }, async (at) => {
      const path = `${NAMESPACE}/configmaps${method === 'POST' ? '' : `/${names[at]}`}`;
      answers[at] = await call(method, path, method === 'GET' ? undefined : bodies[at]);
    });
    const wrong = answers.find((answer) => JSON.parse(answer).data.value !== value);
    if (wrong !== undefined) throw new Error(`${method} of a ConfigMap is wrong: ${wrong}`);
    return p50;
  };
  const [first, second] = ['a'.repeat(128), 'b'.repeat(128)];
  return {
    create: await time('POST', first),
    update: await time('PUT', second),
    get: await time('GET', second),
  };
}
