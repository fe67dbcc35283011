import type { MemberRecord } from '../../api/index.ts';
import type { Members } from '../../kv/index.ts';
import type { MemberId } from '../../raft/index.ts';
import type { MemberOptions, Membership } from '../../server/internal.ts';
import type { Peer } from '../../transport/index.ts';
import type { Process } from './process.ts';
import type { World } from './world.ts';

/** The membership that a member needs at startup. */
export type Known = Pick<Membership, 'members' | 'firstVoters'>;

/** Duration of a write, in microseconds. */
const WRITE_US = 5_000;

/** The membership from the file MEMBERS, or from the initial flags if there is no file. */
export class MembersNote {
  readonly #flags: Known;
  #noted: Known | null = null;

  constructor(flags: Known) {
    this.#flags = flags;
  }

  /** Writes the changed member records. They are lost if the process dies first. */
  follow(world: World, process: Process, { members, firstVoters }: Members): void {
    world.schedule(process, { kind: 'io', delayUs: WRITE_US, label: '' }, () => {
      this.#noted = { members, firstVoters };
    });
  }

  /** Takes the membership that an empty member has found. */
  begin(found: Known): void {
    this.#noted = found.firstVoters === undefined ? null : found;
  }

  /** Replaces the file's contents. Null removes the file. */
  replace(by: Known | null): void {
    this.#noted = by;
  }

  get noted(): Known | null {
    return this.#noted;
  }

  get config(): Pick<MemberOptions['config'], 'members' | 'voters' | 'peerOf' | 'isRecorded'> {
    const { members, firstVoters } = this.#noted ?? this.#flags;
    const voters = members.filter(({ role = 'voter' }) => role === 'voter');
    const isRecorded = firstVoters !== undefined;
    return { members, voters: voters.map(({ memberId }) => memberId), peerOf, isRecorded };
  }

  /** The peers that a member dials. */
  peersOf(self: MemberId): Peer[] {
    const { members } = this.#noted ?? this.#flags;
    return members.filter(({ memberId }) => memberId !== self).map(peerOf);
  }
}

export function peerOf({ memberId, peerUrls }: Pick<MemberRecord, 'memberId' | 'peerUrls'>): Peer {
  const { hostname: host, port } = new URL(peerUrls[0] ?? 'http://nowhere:1');
  return { memberId, address: { host, port: Number(port) } };
}

/** A machine's peer URL after `moves` address changes. */
export function peerUrlOf(name: string, moves = 0): string {
  return `http://${name}:${2380 + moves}`;
}
