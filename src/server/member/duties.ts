import type { Reply } from '../../api/index.ts';
import type { Pace } from '../../io/index.ts';
import { type MemberId, membersOf } from '../../raft/index.ts';
import type { Replica } from '../../replica/index.ts';
import type { StoreError } from '../../store/index.ts';
import type { Transport } from '../../transport/index.ts';
import type { WalRecovery } from '../../wal/index.ts';
import type { Roster } from '../membership/roster.ts';
import { reportedVoters } from '../membership/two-founders.ts';
import type { MemberState } from '../state/state.ts';
import { Divergence } from '../upkeep/divergence.ts';
import { Housekeeping } from '../upkeep/housekeeping.ts';
import { Room } from '../upkeep/room.ts';
import { Founding, mayJoinAnyLife } from './founding.ts';
import { boundsOf, type MemberOptions } from './member-options.ts';
import { OlderLife } from './older-life.ts';

export interface DutyParts {
  readonly options: MemberOptions;
  readonly pacer: Pace;
  readonly state: MemberState;
  readonly recovery: WalRecovery;
  readonly replica: Replica;
  readonly roster: Roster;
  /** Null until the member is connected. */
  readonly transport: () => Transport | null;
  readonly isConnected: (memberId: MemberId) => boolean;
  /** Missing members that an operator is removing or replacing now. */
  readonly givenUp: () => readonly MemberId[];
  readonly execute: (command: Uint8Array, reply: Reply) => void;
  readonly handOver: (mayLead: (memberId: MemberId) => boolean) => Promise<void>;
  /** These two stop the member. After damage, no later start may use the state. */
  readonly onDamage: (finding: StoreError) => void;
  readonly onEmptyLife: (error: Error) => void;
}

/** A member's background work: it watches over its state, its disk and the life of its cluster. */
export class Duties {
  readonly divergence: Divergence;
  readonly housekeeping: Housekeeping;
  readonly founding: Founding;
  readonly room: Room;
  readonly olderLife: OlderLife;

  constructor(parts: DutyParts) {
    this.divergence = openDivergence(parts);
    this.housekeeping = openHousekeeping(parts, () => {
      this.founding.tellPeers();
      this.room.look();
    });
    this.founding = openFounding(parts);
    this.room = openRoom(parts);
    this.olderLife = openOlderLife(parts);
  }

  /** The state holds the entry at `index` now. */
  applied(index: number): void {
    this.housekeeping.afterApply();
    this.divergence.applied(index);
    this.founding.afterApply();
  }

  /** Called periodically. It may stop the member. */
  look(): void {
    this.founding.look();
    this.room.look();
    this.olderLife.look();
  }

  leadershipChanged(): void {
    this.founding.leadershipChanged();
    this.room.look();
  }

  close(): void {
    this.housekeeping.close();
    this.divergence.close();
  }
}

/** The dependencies that most duties share. */
function commonOf({ options, state, replica, transport }: DutyParts) {
  return {
    ...options.io,
    memberId: options.config.memberId,
    state,
    leads: () => replica.status().role === 'leader',
    isDiskFull: () => state.lacksRoom,
    lineageOf: (id: MemberId) => transport()?.lineageOf(id) ?? null,
  };
}

function openDivergence(parts: DutyParts): Divergence {
  const { state, replica, transport, onDamage } = parts;
  return new Divergence({
    ...commonOf(parts),
    get voters() {
      return replica.confState.voters;
    },
    stateHash: () => state.machine.stateHash(),
    send: (message) => transport()?.sendBulk(message),
    isLogConfirmed: () => replica.isConfirmed,
    onDiverged: onDamage,
  });
}

function openHousekeeping(parts: DutyParts, onRoomChange: () => void): Housekeeping {
  const { options, replica, execute, onDamage } = parts;
  return new Housekeeping({
    ...commonOf(parts),
    ...boundsOf(options.config),
    pacer: parts.pacer,
    isCurrent: () => parts.state.appliedTerm === replica.status().term,
    logTimeMs: () => replica.logTimeMs(),
    execute,
    onDamage,
    onRoomChange,
  });
}

function openFounding(parts: DutyParts): Founding {
  const { options, state, recovery, replica, transport, givenUp } = parts;
  const { memberId } = options.config;
  return new Founding({
    ...commonOf(parts),
    others: () => membersOf(replica.confState).filter((id) => id !== memberId),
    voters: () => reportedVoters(replica.confState, memberId),
    isEmpty: mayJoinAnyLife(recovery, { memberId, durableIndex: state.durable.index }),
    givenUp,
    tell: (lineage) => transport()?.setLineage(lineage),
    propose: (command, done) => replica.propose(command, done, true),
  });
}

function openRoom(parts: DutyParts): Room {
  const { options, replica, roster, isConnected, handOver } = parts;
  return new Room({
    ...commonOf(parts),
    ...options.config.timing,
    confState: () => replica.confState,
    nameOf: (id) => roster.nameOf(id),
    isConnected,
    handOver,
  });
}

function openOlderLife(parts: DutyParts): OlderLife {
  const { options, recovery, replica, roster, transport, onEmptyLife } = parts;
  return new OlderLife({
    ...commonOf(parts),
    clusterId: options.config.clusterId,
    hasJoined: options.config.isRecorded === true || recovery.rejoinFloorTerm !== null,
    members: () => roster.members,
    hasGreeted: (id) => (transport()?.peerInfo(id) ?? null) !== null,
    isIdle: () => replica.status().parked === 0,
    askCaller: options.askCaller ?? (async () => null),
    onEmpty: onEmptyLife,
  });
}
