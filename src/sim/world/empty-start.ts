import type { KnownMembers, MemberRecord, MemberRequest } from '../../api/index.ts';
import type { Io } from '../../io/index.ts';
import type { MemberId } from '../../raft/index.ts';
import {
  addSelf,
  JoinError,
  keepMembership,
  leaverFor,
  type Member,
  MemberRemovedError,
  type Membership,
  type Opening,
  readNote,
  seek,
} from '../../server/internal.ts';
import type { Caller } from '../../transport/index.ts';
import { changeOnce } from '../actors/single-calls.ts';
import type { Flags, MemberParts } from './member-parts.ts';
import { peerUrlOf } from './members-note.ts';
import type { Host } from './peer-ports.ts';

/** As in `joinCluster`. */
const ANSWERS_WITHIN_MS = 10_000;
/** The time in which the others turn away a member that asks under a former id. */
const TURNED_AWAY_MS = 1_000;

/** A process with an empty data directory. */
export interface EmptyStart {
  readonly host: Host;
  readonly flags: Flags;
  readonly io: Pick<Io, 'clock' | 'disk' | 'log'>;
  readonly dataDir: string;
  /** The machine has lost a disk. */
  readonly isWiped: boolean;
  readonly open: (opening: Opening) => Promise<Member>;
}

/** The cluster has given the machine a new id, under which another `SimMember` goes on. */
export class NewId extends Error {
  readonly membership: Membership;

  constructor(membership: Membership) {
    super(`it goes on as member ${membership.memberId.toString(16)}`);
    this.membership = membership;
  }
}

/** The operator stops a founder that cannot know of its cluster (decision 0015, "Limits"). */
export class HeldBack extends Error {}

/** Opens a member through the production search for its cluster. @throws NewId, HeldBack */
export function startEmpty(start: EmptyStart, parts: MemberParts): Promise<Member> {
  return new Seeking(start, parts).run();
}

/** The members that a caller knows. */
export function askCaller(
  { ports }: Pick<MemberParts, 'ports'>,
  host: Host,
  { info }: Caller,
): Promise<KnownMembers | null> {
  return ports.ask(host, info.peerUrls?.at(-1) ?? '');
}

class Seeking {
  readonly #start: EmptyStart;
  readonly #parts: MemberParts;
  /** A call, a member list or its own directory has shown that the cluster exists. */
  #isAware = false;
  #newId: MemberId | null = null;

  constructor(start: EmptyStart, parts: MemberParts) {
    this.#start = start;
    this.#parts = parts;
  }

  async run(): Promise<Member> {
    const { host, flags, io, dataDir } = this.#start;
    const { ports } = this.#parts;
    const noted = await readNote(io.disk, dataDir);
    this.#isAware = noted !== null;
    return await seek({
      seeker: { ...flags, name: host.name, peerUrls: host.place.urls, noted, isPatient: true },
      clock: io.clock,
      log: io.log,
      signal: undefined,
      askJoin: async () => {
        const known = await this.#askJoin();
        return known === null || flags.hasLogin ? known : 'locked';
      },
      askPeer: (url) => this.#heard(ports.ask(host, url)),
      askCaller: (caller) => this.#heard(askCaller(this.#parts, host, caller)),
      overhear: async (hear) => {
        const onCaller = (caller: Caller): void => {
          this.#isAware = true;
          hear(caller);
        };
        const close = ports.open({ ...host, speaker: null, onCaller });
        return async () => close();
      },
      join: (known, self) => this.#join(known, self),
      note: async (membership) => {
        await io.disk.makeDirectory(dataDir);
        await keepMembership(io.disk, dataDir, membership);
      },
      open: (opening) => this.#open(opening),
    });
  }

  async #heard(asked: Promise<KnownMembers | null>): Promise<KnownMembers | null> {
    const known = await asked;
    if (known !== null) this.#isAware = true;
    return known;
  }

  /** The first answer from the hosts of `--join`. */
  async #askJoin(): Promise<KnownMembers | null> {
    const { host } = this.#start;
    const { ports, hosts } = this.#parts;
    const urls = hosts.map((name) => peerUrlOf(name)).filter((url) => ports.isReached(host, url));
    const lists = await Promise.all(urls.map((url) => this.#heard(ports.ask(host, url))));
    return lists.find((list) => list !== null) ?? null;
  }

  async #open(opening: Opening): Promise<Member> {
    const { host, io, isWiped, open } = this.#start;
    const { counters, mayFoundAgain } = this.#parts;
    const { membership } = opening;
    const { memberId, members, firstVoters } = membership;
    if (memberId === this.#newId) throw new NewId(membership);
    // One of two founders asks for no terms, because it takes its cluster for unchanged.
    const isLimit = members.length === 2 || (members.length === 1 && !this.#isAware);
    if (isWiped && firstVoters === undefined && isLimit && !mayFoundAgain) {
      throw new HeldBack('its operator does not let it found a cluster');
    }
    if (memberId !== host.id) {
      await new Promise<void>((resolve) => io.clock.setTimer(TURNED_AWAY_MS, resolve));
      throw new MemberRemovedError(host.name, null);
    }
    const member = await open(opening);
    if (firstVoters === undefined) return member;
    const who = !firstVoters.includes(memberId)
      ? 'added member'
      : firstVoters.length === 1
        ? 'sole founder'
        : 'founder';
    counters.add(`sometimes: ${who} returned with a fetched member list`);
    return member;
  }

  /** A machine that the cluster does not list is not added. */
  async #join(known: KnownMembers | null, self: MemberRecord | null): Promise<Membership> {
    const { host, flags } = this.#start;
    // Without a login, these rules send the same requests to the peer ports.
    const isAllowed = flags.hasLogin || flags.rule !== 'majority';
    if (known === null || self === null || !isAllowed) throw new JoinError('not allowed');
    const peerUrls = host.place.urls.slice(-1);
    // A machine that moves has two addresses here, and its earlier attempt may have the old one.
    const isAttempt = (each: MemberRecord): boolean => each === self && each.role !== 'voter';
    const members = known.members.map((each) => (isAttempt(each) ? { ...each, peerUrls } : each));
    const newcomer = { name: host.name, peerUrls, members, replaces: leaverFor(self, members) };
    const added = await addSelf(newcomer, (request) => this.#change(known, request));
    this.#newId = added.memberId;
    return { ...known, ...added, token: null };
  }

  /** Sends the request to a member that this machine can reach. @throws JoinError */
  #change({ members }: KnownMembers, request: MemberRequest): Promise<MemberId> {
    const { host, io } = this.#start;
    const { world, ports, clients } = this.#parts;
    const reached = members.filter(({ peerUrls }) => ports.isReached(host, peerUrls[0] ?? ''));
    return new Promise((resolve, reject) => {
      if (reached.length === 0) return reject(new JoinError('no member answers'));
      const timer = io.clock.setTimer(ANSWERS_WITHIN_MS, () => reject(new JoinError('in doubt')));
      const { name } = host.process.random.pick(reached);
      const from = { client: host.process, place: 'operator', host: name };
      changeOnce(clients, from, request, (reply) => {
        world.movePromises();
        timer.cancel();
        if (reply?.type === 'changed') resolve(reply.memberId);
        else reject(new JoinError(reply?.type === 'refused' ? reply.text : 'in doubt'));
      });
    });
  }
}
