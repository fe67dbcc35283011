import type { MemberId } from '../raft/index.ts';
import type { OpenAskLink } from '../server/index.ts';
import type { Peer } from '../transport/index.ts';
import type { Holdings } from './holdings.ts';
import type { PeerEndpoint, PeerNetwork } from './peer-network.ts';
import type { Process } from './process.ts';
import type { World } from './world.ts';

/** A member's network links while it queries its peers, before its replica exists. */
export function askLinks(
  id: MemberId,
  {
    world,
    network,
    process,
    holdings,
    peers,
  }: {
    readonly world: World;
    readonly network: PeerNetwork;
    readonly process: Process;
    readonly holdings: Holdings;
    readonly peers: readonly Peer[];
  },
): OpenAskLink {
  return async (onMessage, lineage) => {
    const endpoint: PeerEndpoint = {
      process,
      asks: true,
      peers,
      handlers: {
        onMessage: (message) => {
          // An answer may be enough.
          world.movePromises();
          onMessage(message);
        },
        onBulk: () => {},
        onUnreachable: () => {},
      },
    };
    network.attach(id, endpoint);
    const closed = holdings.hold('links to ask');
    const transport = network.transport(id, endpoint, () => ({ name: '', clientUrls: [] }));
    transport.setLineage(lineage);
    return {
      send: (messages) => transport.send(messages),
      lineageOf: (peer) => transport.lineageOf(peer),
      close: async () => {
        network.detach(id, endpoint);
        closed();
      },
    };
  };
}
