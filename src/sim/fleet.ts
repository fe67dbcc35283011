import { decodeMemberCommand, type KnownMembers, type MemberRecord } from '../api/index.ts';
import type { Entry, MemberId } from '../raft/index.ts';
import type { ClientDoor } from './client-network.ts';
import { membersIn } from './configuration.ts';
import type { MemberParts } from './member-parts.ts';
import { MembersNote, peerUrlOf } from './members-note.ts';
import { SimMember } from './sim-member.ts';

/** A newly added member and its machine's settings. */
export interface Joiner {
  readonly id: MemberId;
  readonly name: string;
  readonly known: Pick<KnownMembers, 'members' | 'firstVoters'>;
}

/** The machines of a cluster whose members change. */
export class Fleet {
  /** The members of the last committed configuration. */
  readonly members: SimMember[] = [];
  /** Removed members. */
  readonly former: SimMember[] = [];
  readonly #parts: Omit<MemberParts, 'onGivenUp'>;
  readonly #names: Map<MemberId, string>;
  /** Maps each replacement member to the member whose vote it takes over. */
  readonly replacements = new Map<MemberId, MemberId>();
  /** The majority that is healed at the end. Null until then. */
  working: readonly SimMember[] | null = null;
  readonly #first: readonly string[];
  /** Called when a machine cannot continue under its member id. */
  onGivenUp: (id: MemberId) => void = () => {};

  /** `names` holds the initial members. Later members are added to it. */
  constructor(names: Map<MemberId, string>, parts: Omit<MemberParts, 'onGivenUp'>) {
    this.#names = names;
    this.#parts = parts;
    this.#first = [...names.values()];
    const members = [...names].map(([memberId, name]) => recordOf(memberId, name));
    const flags = { members, firstVoters: [...names.keys()] };
    for (const [id, name] of names) this.#add({ id, name, known: flags }, false);
    parts.oracle.commitWatchers.add((entry) => this.#follow(entry));
  }

  /** A new member starts on a new machine. */
  join(joiner: Joiner): SimMember {
    this.#names.set(joiner.id, joiner.name);
    this.#parts.oracle.join(joiner.id, joiner.name);
    const member = this.#add(joiner, true);
    member.start();
    return member;
  }

  /**
   * Resolves a host for clients, which know only the initial names. The name of a machine that is
   * gone leads to another one. If no name leads to a working member, all are redirected to working
   * members.
   */
  doorAt(host: string): ClientDoor | null {
    const { members, working } = this;
    const isFirst = this.#first.includes(host);
    const isOfUse = working === null || working.some(({ name }) => this.#first.includes(name));
    const named = isOfUse || !isFirst ? members.find(({ name }) => name === host) : undefined;
    // Nobody sends clients to a machine that is not ready.
    const { voters } = this.#parts.oracle.configuration;
    const others = (working ?? members).filter(({ id, isGone }) => !isGone && voters.includes(id));
    const other = others[Number(host.slice(1)) % others.length];
    return (named ?? other)?.door ?? null;
  }

  #add({ id, name, known }: Joiner, isAdded: boolean): SimMember {
    const machine = { id, name, note: new MembersNote(known), isAdded };
    const parts = { ...this.#parts, onGivenUp: (gone: MemberId) => this.onGivenUp(gone) };
    const member = new SimMember(machine, parts);
    this.members.push(member);
    return member;
  }

  /** A change of the members is committed. */
  #follow(entry: Entry): void {
    if (entry.kind !== 'confChange') return;
    const { context } = entry.change;
    const command = context.length === 0 ? null : decodeMemberCommand(context);
    if (command?.type === 'put' && command.member.replaces !== null) {
      this.replacements.set(command.member.memberId, command.member.replaces);
    }
    const ids = membersIn(this.#parts.oracle.configuration);
    for (const member of this.members.filter(({ id }) => !ids.includes(id))) {
      this.members.splice(this.members.indexOf(member), 1);
      this.former.push(member);
      member.leave();
    }
  }
}

function recordOf(memberId: MemberId, name: string): MemberRecord {
  const peerUrls = [peerUrlOf(name)];
  return { memberId, name, peerUrls, clientUrls: [], role: 'voter', replaces: null };
}
