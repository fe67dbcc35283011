/** Calls etcd's API, which both stores serve: as JSON, and over gRPC. */
import { connect } from 'node:http2';
import { memberOf } from './clusters.js';
import { print } from './figures.js';
import { keyOf, repeat, until } from './loops.js';
import { RANGE_REQUEST, RANGE_RESPONSE, TXN_REQUEST } from './messages.js';

/** @import { ClientHttp2Session } from 'node:http2' */
/** @import { Cluster } from './clusters.js' */
/** @typedef {import('node:tls').SecureContextOptions} Tls Only the first call of a URL uses it. */

export const PASSWORD = 'a password of ordinary length';

/** @type {Map<string, ClientHttp2Session>} The open connections of `call`, by URL. */
const sessions = new Map();

/** @param {string} url @param {string} path @param {object} body @param {string} [token] */
export async function post(url, path, body, token) {
  const headers = token === undefined ? {} : { authorization: token };
  const answer = await fetch(`${url}/v3/${path}`, {
    method: 'POST',
    body: JSON.stringify(body),
    headers,
  });
  if (!answer.ok) throw new Error(`${answer.url} said ${answer.status}: ${await answer.text()}`);
  return JSON.parse(await answer.text());
}

/** Waits during an election. @param {Cluster} cluster */
export function leaderOf(cluster) {
  return until('a leader', async () => {
    for (const [at, url] of cluster.urls.entries()) {
      if (cluster.members[at]?.pid === null) continue;
      const { header, leader } = await post(url, 'maintenance/status', {}, cluster.token);
      if (header.member_id !== leader) continue;
      const [revision, term] = [Number(header.revision), Number(header.raft_term)];
      return { ...memberOf(cluster, at), at, revision, term };
    }
    return null;
  });
}

/**
 * Adds root, and users who may read and write the keys under `key/`. Then it turns login on, and
 * keeps the first user's token in the cluster.
 * @param {Cluster} cluster @param {[string, ...string[]]} users
 */
export async function enableLogin(cluster, users) {
  const { url } = await leaderOf(cluster);
  // Access control begins when all members have met.
  await until('access control', () => post(url, 'auth/role/add', { name: 'writer' }));
  const perm = { permType: 'READWRITE', key: btoa('key/'), range_end: btoa('key0') };
  await post(url, 'auth/role/grant', { name: 'writer', perm });
  await post(url, 'auth/role/add', { name: 'root' });
  for (const name of ['root', ...users]) {
    await post(url, 'auth/user/add', { name, password: PASSWORD });
    await post(url, 'auth/user/grant', { user: name, role: name === 'root' ? name : 'writer' });
  }
  await post(url, 'auth/enable', {});
  cluster.token = await logIn(url, users[0]);
}

/** @param {string} url @param {string} name @returns {Promise<string>} the token */
export async function logIn(url, name) {
  return (await post(url, 'auth/authenticate', { name, password: PASSWORD })).token;
}

/** @param {ClientHttp2Session} session @param {string} path */
export function openCall(session, path, headers = {}) {
  const type = { 'content-type': 'application/grpc', te: 'trailers' };
  return session.request({ ':method': 'POST', ':path': path, ...type, ...headers });
}

/** Adds gRPC's prefix. @param {Uint8Array} message */
export function framed(message) {
  const frame = Buffer.concat([Buffer.alloc(5), message]);
  frame.writeUInt32BE(message.length, 1);
  return frame;
}

/**
 * Makes a unary gRPC call.
 * @param {string} url @param {string} path @param {Uint8Array} message @param {Tls} [tls]
 * @returns {Promise<Buffer>}
 */
export function call(url, path, message = new Uint8Array(0), tls = {}) {
  let session = sessions.get(url);
  if (session === undefined || session.closed || session.destroyed) {
    // The calls of a broken connection get its error too.
    session = connect(url, { maxSessionMemory: 100, ...tls }).on('error', () =>
      sessions.delete(url),
    );
    sessions.set(url, session);
  }
  const stream = openCall(session, path).end(framed(message));
  return new Promise((resolve, reject) => {
    /** @type {Buffer[]} */
    const chunks = [];
    /** @type {Record<string, string>} */
    const fields = {};
    stream.on('response', (headers) => Object.assign(fields, headers));
    stream.on('trailers', (headers) => Object.assign(fields, headers));
    stream.on('data', (/** @type {Buffer} */ chunk) => chunks.push(chunk)).on('error', reject);
    stream.on('close', () => {
      if (fields['grpc-status'] === '0') resolve(Buffer.concat(chunks).subarray(5));
      else reject(new Error(`${path}: ${fields['grpc-message']}`));
    });
  });
}

/**
 * @param {string} url @param {Parameters<typeof RANGE_REQUEST.encode>[0]} request
 * @param {Tls} [tls]
 */
export async function range(url, request, tls) {
  const answer = await call(url, '/etcdserverpb.KV/Range', RANGE_REQUEST.encode(request), tls);
  return RANGE_RESPONSE.decode(answer);
}

/** etcd's fields for the keys under `prefix/`. @param {string} prefix */
export function under(prefix) {
  return { key: Buffer.from(`${prefix}/`), range_end: Buffer.from(`${prefix}0`) };
}

/**
 * Writes keys in large transactions. By default, they lie under `key/`.
 * @param {Cluster} cluster
 * @param {{ keys: number, valueBytes: number, keyAt?: (n: number) => string }} data
 */
export async function fill(cluster, { keys, valueBytes, keyAt = (n) => keyOf('key', n) }) {
  const { url } = await leaderOf(cluster);
  const value = new Uint8Array(valueBytes).fill(118);
  const puts = Math.min(100, Math.ceil(256_000 / valueBytes));
  const { ms } = await repeat({ outstanding: 16, calls: Math.ceil(keys / puts) }, (txn) => {
    const success = Array.from({ length: Math.min(puts, keys - txn * puts) }, (_, n) => ({
      request_put: { key: Buffer.from(keyAt(txn * puts + n)), value },
    }));
    return call(url, '/etcdserverpb.KV/Txn', TXN_REQUEST.encode({ success }));
  });
  print(`writing ${keys} keys of ${valueBytes} bytes, s`, ms / 1_000);
}
