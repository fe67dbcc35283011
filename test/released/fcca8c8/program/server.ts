import { deepEqual, equal, ok } from 'node:assert/strict';
import { join } from 'node:path';
import {
  type AuditEntry,
  auditLine,
  ConfigError,
  checkOptions,
  hasData,
  type JwtOptions,
  MemberRemovedError,
  newRootPassword,
  type OpenedSurvivor,
  openSurvivor,
  SERVER_DEFAULTS,
  type Server,
  type ServerOptions,
  type Survivor,
  serviceOf,
  startServer,
} from '../../../../src/server/index.ts';

/*
 * A program that was written for release fcca8c8: the new exports and options of `quorate/server`.
 * It must compile and run as it is; only additions may be made.
 */

const ANY = ['http://127.0.0.1:0'];

/** `use` is called while a member runs. It must add a user. */
export async function useServer(
  directory: string,
  use: (server: Server) => Promise<void>,
): Promise<void> {
  const audit: AuditEntry[] = [];
  const options = optionsFor(join(directory, 'member'), (entry) => audit.push(entry));
  deepEqual([await checkOptions(options), await hasData(options)], [[], false]);
  {
    await using server = await startServer(options);
    await use(server);
  }
  equal(await hasData(options), true);
  ok((await checkOptions({ bcryptCost: 1 }))[0] instanceof ConfigError);

  const entry = audit.find(({ method }) => method === '/etcdserverpb.Auth/UserAdd');
  ok(entry !== undefined);
  const { time, user, remote, outcome, target } = entry;
  deepEqual([typeof time, user, typeof remote, target], ['string', null, 'string', 'root']);
  equal(JSON.parse(auditLine(entry)).outcome, outcome);

  const { password, hash } = await newRootPassword();
  ok(password.length > 0 && hash.startsWith('$2'));
  ok(new MemberRemovedError('a', null) instanceof Error);
  for (const part of [serviceOf, openSurvivor]) equal(typeof part, 'function');
}

function optionsFor(dataDir: string, auditLog: (entry: AuditEntry) => void): ServerOptions {
  return {
    dataDir,
    listenClientUrls: ANY,
    listenPeerUrls: ANY,
    listenClientHttpUrls: ANY,
    listenMetricsUrls: ANY,
    corsOrigins: ['https://shop.example'],
    hostWhitelist: ['*'],
    dashboard: false,
    forceNewCluster: false,
    strictReconfigCheck: true,
    maxRequestBytes: 1_000_000,
    maxTxnOps: 100,
    watchProgressNotifyIntervalMs: 60_000,
    maxConcurrentStreams: 1_000,
    grpcKeepaliveIntervalMs: 20_000,
    grpcKeepaliveTimeoutMs: 20_000,
    authToken: 'simple',
    authTokenTtlMs: SERVER_DEFAULTS.authTokenTtlMs,
    bcryptCost: 4,
    auditLog,
    auditLogLevel: 'admin',
  };
}

const JWT: JwtOptions = { signMethod: 'ES256', privateKeyFile: 'f', publicKeyFile: 'f', ttlMs: 1 };

/** These options need files or another cluster, so they are only compiled here. */
export const OTHER_OPTIONS: ServerOptions = {
  dataDir: { memory: true },
  join: ['http://127.0.0.1:2379'],
  joinAuth: { user: 'root', password: 'p' },
  joinAsLearner: false,
  replace: 'c',
  initialRootHashFile: 'f',
  authToken: JWT,
  auditLog: 'f',
  clientTls: { certOptional: true },
  peerTls: { auto: true },
};

/** It is only compiled here, because the package exports no disk. */
export async function recover(options: Parameters<typeof openSurvivor>[0]): Promise<unknown[]> {
  const { dataDir, disk, log } = options;
  const opened: OpenedSurvivor = await openSurvivor({ dataDir, disk, log });
  const survivor: Survivor = opened.survivor;
  const ids: bigint[] = [survivor.memberId, survivor.clusterId];
  const { revision, keys, lastTerm, lastIndex, uncertain, written } = survivor;
  const counts: number[] = [revision, keys, lastTerm, lastIndex, uncertain, written.getTime()];
  const texts: string[] = [survivor.name, survivor.dataDir, ...survivor.doubts, ...survivor.others];
  await opened.recover();
  await opened.close();
  return [ids, counts, texts];
}
