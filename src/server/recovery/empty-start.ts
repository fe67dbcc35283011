import { decodeMembers, type KnownMembers, type MemberRecord } from '../../api/index.ts';
import type { Io } from '../../io/index.ts';
import { type Caller, overhear } from '../../transport/index.ts';
import type { ServerConfig } from '../config/config.ts';
import type { SecuredPorts } from '../config/secured-ports.ts';
import { askPeerForMembers, networkOf } from '../member/peer-links.ts';
import { askClientPorts, joinCluster } from '../membership/join.ts';
import { findInCluster } from '../membership/join-existing.ts';
import { keepMembership, readNote } from '../membership/members-file.ts';
import {
  findsItself,
  isUndecided,
  type Membership,
  ownPeerUrls,
} from '../membership/membership.ts';
import { type Opening, seek } from '../membership/seek.ts';
import type { ServerOptions } from '../settings/options.ts';
import { dialableUrls, isAnyHost, localhostAddress } from '../settings/own-address.ts';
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
    if (dataDir === null) return;
    await io.disk.makeDirectory(dataDir);
    await keepMembership(io.disk, dataDir, membership);
  };
  if (findsItself(options)) {
    const ask = askPeerForMembers.bind(null, parts);
    const membership = await findInCluster({ listed, peers, ask, log: io.log });
    await note(membership);
    return await open({ membership });
  }
  const advertised = advertisedUrls(options, name);
  const seeker = {
    name,
    peerUrls: await dialableUrls(advertised),
    founding: isUndecided(listed) ? null : listed,
    noted: dataDir === null ? null : await readNote(io.disk, dataDir),
    mayJoin: options.join !== undefined,
  };
  // The default port is for development, where the first start should not wait.
  const isCallable =
    options.listenPeerUrls !== undefined && listenPeers.every(({ port }) => port > 0);
  return await seek({
    seeker,
    clock: io.clock,
    log: io.log,
    signal: options.signal,
    note,
    open,
    isPatient: options.initialCluster !== undefined,
    askJoin: () => askClientPorts(options, options.join ?? []),
    askPeer: (url) => askPeer(parts, url),
    askCaller: (caller) => askCaller(parts, caller),
    overhear: isCallable ? overhear.bind(null, networkOf(secured, io), listenPeers) : null,
    join: (known, self) => joinCluster(joining(options, { known, self, advertised }), io.log),
  });
}

/** The members that a caller knows; null if it does not tell. */
export async function askCaller(parts: StartParts, { info }: Caller): Promise<KnownMembers | null> {
  for (const url of info.peerUrls ?? []) {
    const known = await askPeer(parts, url);
    if (known !== null) return known;
  }
  // Older builds name only their client port. It gets no login, because the caller is unproven.
  if (info.peerUrls !== undefined || info.clientUrls.length === 0) return null;
  const { joinAuth: _, ...anonymous } = parts.options;
  const answer = await askClientPorts(anonymous, info.clientUrls);
  return answer === 'locked' ? null : answer;
}

async function askPeer(parts: StartParts, url: string): Promise<KnownMembers | null> {
  try {
    const address = bindAddress(parseUrl('peer URL', url), await localhostAddress());
    return decodeMembers(await askPeerForMembers(parts, address));
  } catch (error) {
    parts.io.log.debug('no list of members', { url, reason: String(error) });
    return null;
  }
}

/** A member that listens on all addresses is reached at its URL in `--initial-cluster`. */
function advertisedUrls(options: ServerOptions, name: string): readonly string[] {
  const own = ownPeerUrls(options);
  const listed = options.initialCluster?.find((member) => member.name === name)?.peerUrls;
  if (options.initialAdvertisePeerUrls !== undefined || listed === undefined) return own;
  return own.some((url) => isAnyHost(parseUrl('--listen-peer-urls', url).host)) ? listed : own;
}

interface Found {
  readonly known: KnownMembers | null;
  readonly self: MemberRecord | null;
  readonly advertised: readonly string[];
}

/** The options for the request to be added. */
function joining(options: ServerOptions, { known, self, advertised }: Found): ServerOptions {
  const others = (known?.members ?? []).filter((member) => member !== self);
  const listed = others.flatMap(({ clientUrls }) => clientUrls.slice(0, 1));
  const asking = {
    ...options,
    // The URLs in the flags may be those of members that have left.
    join: [...new Set([...(options.join ?? []), ...listed])],
    ...(String(advertised) !== String(ownPeerUrls(options)) && {
      initialAdvertisePeerUrls: advertised,
    }),
  };
  if (self === null) return asking;
  // The record decides for a listed member, because the flags are those of its first join.
  const { replace: _replace, joinAsLearner: _learner, ...rest } = asking;
  const leaves =
    self.role === 'voter' ? self : others.find((one) => one.memberId === self.replaces);
  if (leaves !== undefined) return { ...rest, replace: leaves.memberId.toString(16) };
  return self.clientUrls.length === 0 && !isStale(options, others) ? asking : rest;
}

/** Whether `--replace` names a member that has left. */
function isStale({ replace }: ServerOptions, members: readonly MemberRecord[]): boolean {
  const isNamed = ({ name, memberId }: MemberRecord): boolean =>
    name === replace || memberId.toString(16) === replace?.toLowerCase();
  return replace !== undefined && !members.some(isNamed);
}
