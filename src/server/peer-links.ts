import { encryptedNetwork, type Io, type Network, tlsNetwork } from '../io/index.ts';
import { assert } from '../lib/index.ts';
import {
  type Lineage,
  openTransport,
  type PeerTransport,
  type TransportHandlers,
} from '../transport/index.ts';
import type { OpenAskLink } from './ask-terms.ts';
import type { ServerConfig } from './config.ts';
import type { Secured, SecuredPorts } from './secured-ports.ts';

/** Links at the peer address, for a member that must ask the others before it opens. */
export function askLinks(parts: PeerParts): OpenAskLink {
  return (onMessage, lineage, onRemoved) =>
    openPeerTransport(
      { ...parts, clientUrls: [], lineage },
      { onMessage, onBulk: () => {}, onUnreachable: () => {}, onRemoved },
    );
}

interface PeerParts {
  readonly config: ServerConfig;
  readonly secured: SecuredPorts;
  readonly io: Io;
}

interface PeerLinkParts extends PeerParts {
  readonly clientUrls: readonly string[];
  readonly lineage: Lineage;
}

export function openPeerTransport(
  { config, secured, io, clientUrls, lineage }: PeerLinkParts,
  handlers: TransportHandlers,
): Promise<PeerTransport> {
  const [listen, ...alsoListen] = config.listenPeers;
  assert(listen !== undefined, 'nowhere to listen for peers');
  return openTransport({
    network: networkOf(secured, io),
    clock: io.clock,
    random: io.random,
    log: io.log,
    listen,
    alsoListen,
    self: {
      clusterId: config.clusterId,
      memberId: config.memberId,
      incarnation: new DataView(io.random.bytes(8).buffer).getBigUint64(0),
      info: { name: config.name, clientUrls },
    },
    lineage,
    peers: config.peers,
    // A link that is silent for two election timeouts is as good as dead.
    limits: {
      linkTimeoutMs: 2 * config.timing.electionTimeoutMs,
      keepAliveMs: config.timing.electionTimeoutMs / 2,
    },
    handlers,
  });
}

/** The network for peers: plain, or TLS with the peer certificates. */
export function networkOf({ peer }: SecuredPorts, io: Io): Network {
  return peer === null ? io.network : peerNetwork(peer, io);
}

function peerNetwork({ tls, material }: Secured, { clock, log }: Io): Network {
  const { allowed, proveHosts, askCertificate } = tls;
  if (!askCertificate) return encryptedNetwork({ material, clock, log });
  return tlsNetwork({ material, allowed, proveHosts, clock, log });
}
