import { advise } from '../../advice/index.ts';
import { decodeMembers, type KnownMembers, type MemberRecord } from '../../api/index.ts';
import { KvError, parseEndpoint } from '../../client/index.ts';
import { hostLookup, type Io } from '../../io/index.ts';
import { DecodeError, nullOn } from '../../lib/index.ts';
import { type Caller, overhear } from '../../transport/index.ts';
import type { ServerConfig } from '../config/config.ts';
import type { SecuredPorts } from '../config/secured-ports.ts';
import { askPeerForMembers, networkOf } from '../member/peer-links.ts';
import { lossLog } from '../member/rescue.ts';
import { advertisedUrls, askClientPorts, JoinError, joinCluster } from '../membership/join.ts';
import { findInCluster } from '../membership/join-existing.ts';
import { keepNote, readNote } from '../membership/members-file.ts';
import { findsItself, isUndecided, type Membership } from '../membership/membership.ts';
import { isRenewable, renew } from '../membership/renewal.ts';
import { type Opening, seek } from '../membership/seek.ts';
import { withDefaults } from '../settings/derived.ts';
import type { ServerOptions } from '../settings/options.ts';
import { dialableUrls, localhostAddress } from '../settings/own-address.ts';
import { bindAddress, parseUrl } from '../settings/url.ts';

/* Connects the search for a member's cluster (seek.ts) to the network and the data directory. */

export interface StartParts {
  readonly options: ServerOptions;
  readonly config: ServerConfig;
  readonly secured: SecuredPorts;
  readonly io: Io;
}

/**
 * Opens a member whose directory is empty, in the cluster that it belongs to.
 * @throws as `seek`.
 */
export async function startEmpty<T>(
  parts: StartParts,
  open: (opening: Pick<Opening, 'membership'> & Partial<Opening>) => Promise<T>,
): Promise<T> {
  const { options, config, secured, io } = parts;
  const { dataDir, name, membership: listed, peers, listenPeers } = config;
  const note = async (membership: Membership): Promise<void> => {
    if (dataDir !== null) await keepNote(io.disk, dataDir, membership);
  };
  // A slow name server must not make the cluster look absent.
  const hosts = [
    ...peers.map(({ address }) => address),
    ...(options.join ?? []).flatMap((url) => nullOn(KvError, () => parseEndpoint(url)) ?? []),
  ];
  await Promise.all(hosts.map(({ host }) => hostLookup.prepare(host, options.signal)));
  if (findsItself(options)) {
    const ask = askPeerForMembers.bind(null, parts);
    const membership = await findInCluster({ listed, peers, ask, log: io.log });
    await note(membership);
    return await open({ membership });
  }
  const seeker = {
    name,
    peerUrls: await dialableUrls(advertisedUrls(options)),
    founding: isUndecided(listed) ? null : listed,
    noted: dataDir === null ? null : await readNote(io.disk, dataDir),
    mayJoin: options.join !== undefined,
    rule: withDefaults(options).founding,
    isPatient: options.initialCluster !== undefined,
  };
  // The default port is for development, where the first start should not wait.
  const isCallable =
    options.listenPeerUrls !== undefined && listenPeers.every(({ port }) => port > 0);
  return await seek({
    ...io,
    seeker,
    signal: options.signal,
    note,
    open: (opening) => {
      if (beginsAgain(seeker.noted, opening.membership)) warnOfLoss(parts);
      return open(opening);
    },
    askJoin: () => askClientPorts(options, options.join ?? []),
    askPeer: (url) => askPeer(parts, url),
    askCaller: (caller) => askCaller(parts, caller),
    overhear: isCallable ? overhear.bind(null, networkOf(secured, io), listenPeers) : null,
    join: join.bind(null, parts),
  });
}

/** True for a sole member that has run in this directory. No peer can give it its data back. */
function beginsAgain(noted: Membership | null, { memberId, members }: Membership): boolean {
  return noted?.memberId === memberId && members.length === 1;
}

/** The start goes on, because the deletion may be intended. */
function warnOfLoss({ options, config, io }: StartParts): void {
  lossLog(options, io.log).warn(
    `'${config.dataDir}' has lost its log and its state, so this sole member starts empty. ` +
      'If that is not intended, stop it, move the directory away, and ' +
      advise('restoreBackup', {}),
  );
}

/** Asks at the client ports. A voter that must not keep its id also tries the peer ports. */
async function join(parts: StartParts, known: KnownMembers | null, self: MemberRecord | null) {
  const { options, io } = parts;
  try {
    return await joinCluster(options, { known, self }, io.log);
  } catch (error) {
    if (!(error instanceof JoinError) || withDefaults(options).founding === 'majority') throw error;
    if (known === null || self === null || !isRenewable(self, known.members)) throw error;
    io.log.info('joining: asking the peer ports for a new id', { reason: error.message });
    const ask = askAt.bind(null, parts);
    return await renew({ ...io, known, self, ask, signal: options.signal });
  }
}

/** The members that a caller knows; null if it does not tell. */
export async function askCaller(parts: StartParts, caller: Caller): Promise<KnownMembers | null> {
  const { info, clusterId } = caller;
  for (const url of info.peerUrls ?? []) {
    const known = await askPeer(parts, url);
    // A former address may belong to another cluster by now.
    if (known?.clusterId === clusterId) return known;
  }
  // Older builds name only their client port. It gets no login, because the caller is unproven.
  if (info.peerUrls !== undefined || info.clientUrls.length === 0) return null;
  const { joinAuth: _, ...anonymous } = parts.options;
  const answer = await askClientPorts(anonymous, info.clientUrls);
  return answer === 'locked' ? null : answer;
}

async function askPeer(parts: StartParts, url: string): Promise<KnownMembers | null> {
  const bytes = await askAt(parts, url);
  return bytes && nullOn(DecodeError, () => decodeMembers(bytes));
}

async function askAt(parts: StartParts, url: string, question?: Uint8Array) {
  try {
    const address = bindAddress(parseUrl('peer URL', url), await localhostAddress());
    return await askPeerForMembers(parts, address, question);
  } catch (error) {
    parts.io.log.debug('no list of members', { url, reason: String(error) });
    return null;
  }
}
