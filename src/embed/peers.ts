import {
  ALL_NAMES,
  absolutePath,
  type Network,
  openTlsMaterial,
  TLS_PROTOCOL,
  TlsError,
  tlsNetwork,
} from '../io/index.ts';
import { askTerms, type Closers, emptyStartOf, hasHistory } from '../server/shared.ts';
import {
  type Lineage,
  openTransport,
  type Transport,
  type TransportHandlers,
} from '../transport/index.ts';
import { type Config, refusal } from './options.ts';
import type { ReplicaTls } from './types.ts';

/** The first feature level whose members compare their lives. */
const LEVEL = 2;
/** A start that waits this long for other members says so. */
const PATIENCE_MS = 2_000;

/** The transport refuses a peer with another life. */
export function lineageOf(id: string | null): Lineage {
  const life = id === null ? null : { id, previous: null, isProvisional: false };
  return { levelMax: LEVEL, level: LEVEL, life, isEmpty: id === null };
}

/** @throws ConfigError for certificates that cannot be used. */
export async function openNetwork(
  tls: ReplicaTls | undefined,
  { log, io: { clock, network } }: Config,
  closers: Closers,
): Promise<Network> {
  if (tls === undefined) return network;
  const files = {
    certFile: absolutePath(tls.certFile),
    keyFile: absolutePath(tls.keyFile),
    trustedCaFile: absolutePath(tls.trustedCaFile),
    clientCertFile: null,
    clientKeyFile: null,
    crlFile: null,
  };
  try {
    const material = await openTlsMaterial({ files, protocol: TLS_PROTOCOL, clock, log });
    closers.add(async () => material.close());
    return tlsNetwork({ material, allowed: ALL_NAMES, proveHosts: true, clock, log });
  } catch (cause) {
    throw cause instanceof TlsError ? refusal(`tls: ${cause.message}`, { cause }) : cause;
  }
}

interface Peers {
  readonly config: Config;
  readonly network: Network;
}

/** Listens, and connects to the other members. */
export function openLinks(
  { config, network }: Peers,
  lineage: Lineage,
  handlers: TransportHandlers,
): Promise<Transport> {
  const { name, clusterId, memberId, members: peers, listen, log, timing } = config;
  const { clock, random } = config.io;
  const incarnation = Buffer.from(random.bytes(8)).readBigUInt64BE();
  const self = { clusterId, memberId, incarnation, info: { name, clientUrls: [] } };
  const limits = {
    linkTimeoutMs: 2 * timing.electionTimeoutMs,
    keepAliveMs: Math.ceil(timing.electionTimeoutMs / 2),
  };
  const io = { network, clock, random, log };
  return openTransport({ ...io, listen, self, lineage, peers, limits, handlers });
}

/**
 * A member without a log may have lost votes and entries (docs/internals/decisions/0007). Returns
 * the last term in which it can have promised anything; null if the cluster is new.
 */
export async function askFloorTerm(
  peers: Peers,
  signal: AbortSignal | undefined,
): Promise<number | null> {
  const { name, memberId, members, confState, dataDir: directory, log, timing } = peers.config;
  const membersMax = members.length;
  if (membersMax === 1) return null;
  const others = members.filter((member) => member.memberId !== memberId);
  let isReported = false;
  const { floorTerm } = await askTerms(
    {
      name,
      memberId,
      directory,
      clock: peers.config.io.clock,
      log,
      signal,
      voters: confState.voters,
      others: others.map((member) => member.memberId),
      isNew: true,
      lineage: lineageOf(null),
      openLink: (onMessage, lineage) =>
        openLinks(peers, lineage, { onMessage, onBulk: () => {}, onUnreachable: () => {} }),
    },
    (heard, elapsedMs) => {
      const isOld = hasHistory(heard);
      if (!isReported && elapsedMs >= PATIENCE_MS) {
        isReported = true;
        const silent = others.filter((each) => !heard.has(each.memberId)).map((each) => each.name);
        const needed = isOld ? 'all other members, with their data' : 'a majority of the members';
        log.warn(`${directory} is empty, so the start waits for ${needed}`, { silent });
      }
      return emptyStartOf(heard, { membersMax, isLate: elapsedMs >= timing.electionTimeoutMs / 2 });
    },
  );
  return floorTerm;
}
