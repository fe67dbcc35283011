import type { MemberId } from '../../raft/index.ts';
import type { Member, MemberOptions, Opening, OpenMemberOptions } from '../../server/internal.ts';
import type { Peer, Transport, TransportHandlers } from '../../transport/index.ts';
import { keptAnswers } from '../oracles/kept-answers.ts';
import { watched } from '../oracles/patience.ts';
import { Violation } from '../violation.ts';
import { askLinks } from './asking.ts';
import type { ClientDoor } from './client-network.ts';
import { askCaller } from './empty-start.ts';
import type { Holdings } from './holdings.ts';
import type { MemberParts } from './member-parts.ts';
import type { MembersNote } from './members-note.ts';
import type { PeerEndpoint } from './peer-network.ts';
import type { Host } from './peer-ports.ts';

/** A process that is about to open its member. */
interface Starting extends Pick<MemberOptions, 'io' | 'engines'> {
  readonly host: Host;
  readonly holdings: Holdings;
  readonly note: MembersNote;
  readonly dataDir: string;
  /** Absent if the member knew its place without a search. */
  readonly opening: Opening | undefined;
}

/** The options that `startServer` would give the member. */
export function optionsOf(starting: Starting, parts: MemberParts): OpenMemberOptions {
  const { host, holdings, note, dataDir, io, engines, opening } = starting;
  const { process, name, id: memberId } = host;
  const { signal, onCaller = () => {} } = opening ?? {};
  return {
    io,
    engines,
    signal,
    config: { ...parts.config, ...note.config, name, memberId, dataDir },
    clientUrls: () => [`http://${name}:1`],
    // Every second member pauses inside small commands too. All must get the same results.
    pauses: memberId % 2n === 0n ? { rowsAtOnce: 6, rowsPerStep: 4 } : undefined,
    walLimits: { segmentBytes: parts.segmentBytes },
    openLink: askLinks({ host, holdings, peers: note.peersOf(memberId), onCaller }, parts),
    onMembers: (members) => note.follow(parts.world, process, members),
    askCaller: askCaller.bind(null, parts, host),
  };
}

/** A member that has just opened. */
export interface Opened {
  readonly host: Host;
  readonly member: Member;
  readonly onDefect: (error: unknown) => void;
}

/** The member's client services, which must answer every request. */
export function openDoor({ host, member, onDefect }: Opened, parts: MemberParts): ClientDoor {
  const { planted, world, config } = parts;
  const { process, name } = host;
  const watching = {
    onCommand: keptAnswers(parts),
    process,
    timeoutMs: config.timing.requestTimeoutMs,
    onSilence: () => {
      world.stop(new Violation('every request is answered', `${name} has forgotten a request`));
    },
  };
  return {
    process,
    onDefect,
    service: watched(planted.service?.(member.service) ?? member.service, watching),
    etcd: watched(member.requests.service, watching),
    access: member.access,
  };
}

/** Links the member to its peers. The result closes its peer port. */
export function linkPeers(
  { host, member, onDefect }: Opened,
  links: { readonly handlers: TransportHandlers; readonly peers: readonly Peer[] },
  { network, ports, planted, names, config }: MemberParts,
): () => void {
  const { id, process } = host;
  const handlers = planted.handlers?.(links.handlers) ?? links.handlers;
  let { peers } = links;
  const endpoint: PeerEndpoint = { process, handlers, onDefect, peers };
  network.attach(id, endpoint);
  const plain = network.transport(id, endpoint, (peer) => ({
    name: names.get(peer) ?? '',
    clientUrls: [`http://${names.get(peer)}:1`],
  }));
  const greeted = new Set<MemberId>();
  const isLinked = (peer: MemberId): boolean =>
    plain.lineageOf(peer) !== null || plain.connectedPeers().includes(peer);
  const transport: Transport = {
    ...plain,
    // A peer describes itself in the handshake, so a refused one stays unknown.
    peerInfo: (peer) => {
      if (!greeted.has(peer) && !isLinked(peer)) return null;
      greeted.add(peer);
      return plain.peerInfo(peer);
    },
    setPeers: (now, removed) => {
      peers = now;
      plain.setPeers(now, removed);
    },
  };
  member.connect(planted.transport?.(transport) ?? transport);
  return ports.open({
    ...host,
    speaker: {
      clusterId: config.clusterId,
      lineage: () => member.lineage,
      peers: () => peers,
      members: () => member.members,
    },
    onCaller: (caller, isRefused) => member.handlers.onCaller?.(caller, isRefused),
  });
}
