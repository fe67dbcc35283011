import type { MemberId, Message } from '../../raft/index.ts';
import type { ClerkActor } from '../actors/clerk-actor.ts';
import { Operator } from '../actors/operator.ts';
import { isLastingQuorum } from '../oracles/quorums.ts';
import type { FaultKind, FaultPlan } from '../plan.ts';
import type { Stage } from '../stage.ts';
import { linksOf } from '../world/links.ts';
import type { Process } from '../world/process.ts';
import type { Device } from '../world/sim-disk.ts';
import type { CommitFault } from '../world/sim-engines.ts';
import type { SimMember } from '../world/sim-member.ts';
import type { Stream } from '../world/streams.ts';
import { freeze, preventLeaders, restartEach } from './absences.ts';
import { behead, beheadChange } from './behead.ts';
import { delayVotes } from './late-votes.ts';
import type { SnapshotPhase } from './snapshot-watch.ts';

/** The effect of a fault. */
export interface Harm {
  /** A description of its target. */
  readonly what: string;
  /** Its duration. 0 for an instant fault. */
  readonly lastsMs: number;
}

/** Injects one fault, using its own random stream. Null if there was no target. */
export type Inject = (fault: FaultPlan, stream: Stream) => Harm | null;

/** The scheduling that faults can use. */
export interface Scheduler {
  /** Runs something later, unless the faults have frozen by then. */
  later(delayMs: number, run: () => void): void;
}

type LinkFault = 'isolate' | 'oneWay' | 'partial' | 'clog' | 'slowLink';
type MemberFault = 'kill' | 'powerCut' | 'crashAtStep' | 'stop';
type DiskLoss = 'damage' | 'damageState' | 'wipeDisk' | 'rollBackDisk';
type DiskFaultKind = 'stallDisk' | 'diskError' | 'diskFull' | 'commitError' | 'crashAtCommit';

const CRASHES = ['crashBefore', 'crashAfter'] as const;
/** Attempts to find a suitable moment for a disk rollback. */
const ROLLBACK_TRIES = 50;
const ROLLBACK_RETRY_MS = 20;
const DAY_MS = 24 * 60 * 60 * 1_000;

/** Returns the injector of all fault kinds for a stage. */
export function injectorOf(stage: Stage, scheduler: Scheduler): Inject {
  const injector = new Injector(stage, scheduler);
  return (fault, stream) => injector.inject(fault, stream);
}

class Injector {
  readonly #stage: Stage;
  readonly #scheduler: Scheduler;
  readonly #operator: Operator;

  constructor(stage: Stage, scheduler: Scheduler) {
    this.#stage = stage;
    this.#scheduler = scheduler;
    this.#operator = new Operator(stage, (delayMs, run) => scheduler.later(delayMs, run));
  }

  inject(fault: FaultPlan, stream: Stream): Harm | null {
    const { kind } = fault;
    switch (kind) {
      case 'kill':
      case 'powerCut':
      case 'crashAtStep':
      case 'stop':
        return this.#death(kind, fault, stream);
      case 'damage':
      case 'damageState':
      case 'wipeDisk':
      case 'rollBackDisk':
        return this.#loss(kind, fault, stream);
      case 'powerCutOfAll':
        return this.#powerCutOfAll(fault, stream);
      case 'behead':
        return behead(this.#stage, this.#scheduler, { fault, stream });
      case 'disturb':
        return this.#disturb(fault, stream);
      case 'echo':
        return this.#echo(stream);
      case 'lateVotes':
        return delayVotes(this.#stage, this.#scheduler, stream);
      case 'restartEach':
        return restartEach(this.#stage, this.#scheduler, stream);
      case 'noLeader':
        return preventLeaders(this.#stage, this.#scheduler, stream);
      case 'freeze':
        return freeze(this.#stage, this.#scheduler, stream);
      case 'changeMembers': {
        if (stream.chance(0.4)) beheadChange(this.#stage, this.#scheduler, stream);
        const what = this.#operator.change(stream);
        return what === null ? null : { what, lastsMs: 0 };
      }
      case 'transfer':
        return this.#transfer();
      case 'pause':
        return this.#pause(this.#anyMember(stream)?.process ?? null, fault, stream);
      case 'pauseClerk':
        return this.#pause(this.#anyClerk(stream).process, fault, stream);
      case 'wallJump':
        return this.#wallJump(stream);
      case 'isolate':
      case 'oneWay':
      case 'partial':
      case 'clog':
      case 'slowLink':
        return this.#link(kind, fault, stream);
      case 'stallDisk':
      case 'diskError':
      case 'diskFull':
      case 'commitError':
      case 'crashAtCommit':
        return this.#disk(kind, fault, stream);
      default:
        return this.#client(kind, fault, stream);
    }
  }

  /** Usually picks the leader, where faults hurt most. */
  #anyMember(stream: Stream): SimMember | null {
    const up = this.#stage.members.filter(({ state }) => state === 'up');
    if (up.length === 0) return null;
    const leader = up.find((member) => member.isLeader);
    return leader !== undefined && stream.chance(0.5) ? leader : stream.pick(up);
  }

  #anyClerk(stream: Stream): ClerkActor {
    return stream.pick(this.#stage.clerks);
  }

  #powerCutOfAll(fault: FaultPlan, stream: Stream): Harm {
    const downMs = 10 + stream.exponential(fault.durationMs);
    const keep = stream.pick([0, 0.5, 0.5, 1]);
    for (const member of this.#stage.members) {
      member.crash({ type: 'powerCut', keep });
      member.restartAfter(downMs * stream.between(0.5, 1));
    }
    return { what: `all lose power, down ${ms(downMs)}, unsynced kept: ${keep}`, lastsMs: downMs };
  }

  #death(kind: MemberFault, fault: FaultPlan, stream: Stream): Harm | null {
    const downMs = 10 + stream.exponential(fault.durationMs);
    const keep = stream.pick([0, 0.5, 0.5, 1]);
    const member = this.#anyMember(stream);
    if (member === null) return null;
    const { name } = member;
    const down = (how: string): Harm => {
      return { what: `${name} ${how}, down ${ms(downMs)}`, lastsMs: downMs };
    };
    switch (kind) {
      case 'crashAtStep': {
        const steps = stream.below(20);
        if (stream.chance(0.5)) {
          member.device.tearNextLongWrite();
          return { what: `${name} loses power in its next long write`, lastsMs: 0 };
        }
        member.device.failAfter('crash', steps);
        return { what: `${name} loses power ${steps} disk steps later`, lastsMs: 0 };
      }
      case 'stop':
        if (this.#stage.members.length === 1) return null;
        member.stop(downMs);
        return down('is stopped');
      case 'kill':
        member.crash({ type: 'kill' });
        member.restartAfter(downMs);
        return down('is killed');
      case 'powerCut':
        member.crash({ type: 'powerCut', keep });
        member.restartAfter(downMs);
        return down(`loses power (unsynced kept: ${keep})`);
    }
  }

  /** Something happens to a disk, and the member may forget what it has promised. */
  #loss(kind: DiskLoss, fault: FaultPlan, stream: Stream): Harm | null {
    const downMs = 10 + stream.exponential(fault.durationMs);
    const member = this.#founderOfGrown(stream) ?? this.#anyMember(stream);
    if (member === null || !this.#mayForget(member)) return null;
    if (kind === 'rollBackDisk') {
      // Data from before the cluster had a life would be mistaken for another cluster's.
      if (member.member?.lineage.life == null) return null;
      return this.#rollBack(member, downMs, { isUnseen: stream.chance(0.5) });
    }
    const damage =
      kind === 'damage'
        ? stream.pick(['bitRot', 'misdirected'] as const)
        : stream.pick(['row', 'row', 'current'] as const);
    member.crash({ type: 'kill' });
    let where: string | null = 'its disk is wiped';
    if (kind === 'wipeDisk') member.wipe();
    else where = member.damage(damage);
    member.restartAfter(downMs);
    const what = `${member.name} is killed, down ${ms(downMs)}; ${where ?? 'nothing to damage'}`;
    return { what, lastsMs: downMs };
  }

  /** Often picks the first founder of a grown cluster, whose flags describe it least. */
  #founderOfGrown(stream: Stream): SimMember | null {
    const { plan, members } = this.#stage;
    if (plan.founders === plan.members || stream.chance(0.5)) return null;
    return members.find(({ name, state }) => name === 'm1' && state === 'up') ?? null;
  }

  /** As long as a majority keeps what it promised, nothing that was acknowledged may be lost. */
  #mayForget(member: SimMember): boolean {
    const { members } = this.#stage;
    if (this.#operator.isRemoving) return false;
    // Fewer than three members cannot restore a lost disk, so the member would refuse to start.
    if (member.knownVoters < 3) return false;
    const keeps = (id: MemberId): boolean =>
      id !== member.id && members.some((one) => one.id === id && one.isHealthy);
    return !this.#wouldBeginAnew(member) && isLastingQuorum(this.#stage, keeps);
  }

  /**
   * True if a majority of the founders would have empty disks. If isolated, they would form a new
   * cluster (docs/manual/GUARANTEES.md). The operator prevents that for one or two founders
   * (`HeldBack`).
   */
  #wouldBeginAnew(member: SimMember): boolean {
    const { voters } = member.identity.confState;
    if (voters.length < 3) return false;
    const empty = this.#stage.members.filter(
      (one) => voters.includes(one.id) && (one === member || !one.isHealthy),
    );
    return voters.includes(member.id) && empty.length * 2 > voters.length;
  }

  /**
   * Copies a disk and restores the copy later, at a safe moment. The others must hold everything
   * that the member forgets. No candidate may depend on its vote, and no entry of the copy may have
   * been replaced. A member cannot know that its disk is old, so any other moment could lose
   * acknowledged commands (docs/manual/GUARANTEES.md).
   */
  #rollBack(member: SimMember, afterMs: number, { isUnseen }: { isUnseen: boolean }): Harm {
    const { world } = this.#stage;
    const { process } = member;
    const copy = member.copyDisk();
    let tries = ROLLBACK_TRIES;
    const attempt = (): void => {
      // A member that restarted meanwhile may have made more promises that the copy lacks.
      if (member.process !== process || --tries === 0) return;
      if (!this.#mayForget(member) || !this.#isSpare(member) || !copy.isPrefix()) {
        return this.#scheduler.later(ROLLBACK_RETRY_MS, attempt);
      }
      member.crash({ type: 'kill' });
      copy.restore();
      if (isUnseen) this.#hideRestart(member);
      this.#stage.counters.add('fault: disk rolled back');
      world.trace('world', `the disk of ${member.name} is what it was ${ms(afterMs)} ago, or more`);
      member.restartAfter(10);
    };
    this.#scheduler.later(afterMs, attempt);
    const what = `the disk of ${member.name} is copied, and set back ${ms(afterMs)} later`;
    return { what, lastsMs: afterMs };
  }

  /** No connection breaks, as with a virtual machine's snapshot. The first news is a heartbeat. */
  #hideRestart(member: SimMember): void {
    const { keepers } = this.#stage.peers;
    const drops = ({ to, type }: Message): boolean => {
      if (to !== member.id) return false;
      if (member.state !== 'up' || type === 'appendEntries') return true;
      keepers.delete(drops);
      return false;
    };
    keepers.add(drops);
  }

  /** True if all members share one term and leader, and need nothing that only this one has. */
  #isSpare(member: SimMember): boolean {
    const { members, oracle } = this.#stage;
    const term = oracle.termOf(member.id);
    const isCalm = members.every((one) => {
      const status = one.member?.status();
      return one.isHealthy && status?.term === term && status.leader !== null;
    });
    return isCalm && oracle.isSpare(member.id);
  }

  /**
   * Disrupts snapshot transfers for a while. Receivers die, commits fail, or disks stall until
   * another leader sends a snapshot. Isolating a follower for a long time triggers the transfer.
   */
  #disturb(fault: FaultPlan, stream: Stream): Harm | null {
    const { members, world, peers, snapshotWatchers } = this.#stage;
    if (members.length < 3) return null;
    const cutMs = fault.durationMs + stream.exponential(fault.durationMs);
    const laggard = stream.pick(members);
    const links = linksOf(this.#stage, laggard, 'all');
    for (const [from, to] of links) peers.cut(from.id, to.id);
    this.#scheduler.later(cutMs, () => {
      for (const [from, to] of links) peers.restore(from.id, to.id);
    });
    const watch = (id: MemberId, phase: SnapshotPhase): void => {
      const receiver = members.find((member) => member.id === id);
      if (receiver === undefined || stream.chance(0.4)) return;
      const delayMs = phase === 'receiving' ? stream.between(0, 50) : 0;
      this.#scheduler.later(delayMs, () => this.#interrupt(receiver, phase, stream));
    };
    snapshotWatchers.add(watch);
    const lastsMs = cutMs + stream.exponential(20_000);
    world.after(lastsMs, '', () => snapshotWatchers.delete(watch));
    const what = `${laggard.name} is cut off for ${ms(cutMs)}, snapshots fail for ${ms(lastsMs)}`;
    return { what, lastsMs };
  }

  /** Interrupts a snapshot between its first piece and the log reset that follows it. */
  #interrupt(receiver: SimMember, phase: SnapshotPhase, stream: Stream): void {
    const { device, stateDevice } = receiver;
    switch (stream.below(4)) {
      case 0:
        receiver.crash({ type: 'kill' });
        return receiver.restartAfter(stream.between(10, 500));
      case 1:
        return device.failAfter('crash', stream.below(phase === 'receiving' ? 20 : 3));
      case 2:
        if (phase === 'installing') return this.#overtake(device, stream);
        return stateDevice.failAfter(stream.pick(CRASHES), stream.below(2));
      default:
        if (phase === 'installing') return this.#overtake(device, stream);
        return stateDevice.failAfter(stream.pick(['EIO', 'ENOSPC']), stream.below(2));
    }
  }

  /** Stalls an installation while a new leader sends another snapshot. */
  #overtake(device: Device, stream: Stream): void {
    // The receiver must store the new term before it can ask the new leader for anything.
    device.stall(stream.between(5_000, 15_000), { sparesAppends: true });
    const leader = this.#stage.members.find((member) => member.isLeader);
    leader?.crash({ type: 'kill' });
    leader?.restartAfter(stream.between(100, 3_000));
  }

  /**
   * Gradually delays replies to the leader, then cuts its outgoing links. The followers elect a new
   * leader while their old replies still arrive. The old leader must not treat them as current.
   */
  #echo(stream: Stream): Harm | null {
    const { members, peers, plan } = this.#stage;
    const leader = members.find((member) => member.isLeader);
    if (leader === undefined || members.length < 2) return null;
    // No step is long enough to make it doubt that it leads.
    const stepMs = plan.timing.electionTimeoutMs / 2;
    const steps = 4 + stream.below(8);
    const incoming = linksOf(this.#stage, leader, 'incoming');
    const outgoing = linksOf(this.#stage, leader, 'outgoing');
    for (let i = 1; i <= steps; i++) {
      this.#scheduler.later((i - 1) * stepMs, () => {
        for (const [from, to] of incoming) peers.slow(from.id, to.id, i * stepMs);
      });
    }
    this.#scheduler.later(2 * steps * stepMs, () => {
      for (const [from, to] of outgoing) peers.cut(from.id, to.id);
    });
    const lastsMs = (4 * steps + stream.below(10)) * stepMs;
    this.#scheduler.later(lastsMs, () => {
      for (const [from, to] of incoming) peers.slow(from.id, to.id, 0);
      for (const [from, to] of outgoing) peers.restore(from.id, to.id);
    });
    const what = `${leader.name} hears up to ${ms(steps * stepMs)} late, and is then muted`;
    return { what, lastsMs };
  }

  /** An operator wants somebody else to lead. */
  #transfer(): Harm | null {
    const leader = this.#stage.members.find((member) => member.isLeader);
    if (leader === undefined) return null;
    leader.handOver();
    return { what: `${leader.name} hands leadership over`, lastsMs: 0 };
  }

  #pause(process: Process | null, fault: FaultPlan, stream: Stream): Harm | null {
    if (process === null || process.paused) return null;
    const order = stream.chance(0.5) ? 'ioFirst' : 'timersFirst';
    const lastsMs = stream.exponential(fault.durationMs);
    process.pause();
    this.#scheduler.later(lastsMs, () => process.resume(order));
    return { what: `${process.name} sleeps for ${ms(lastsMs)}`, lastsMs };
  }

  /** Changes a machine's wall clock. Nothing may depend on that clock. */
  #wallJump(stream: Stream): Harm | null {
    const member = this.#anyMember(stream);
    const clerk = this.#anyClerk(stream);
    const process = member !== null && stream.chance(0.7) ? member.process : clerk.process;
    if (process === null) return null;
    const jumpMs = Math.round(stream.between(-40 * DAY_MS, 40 * DAY_MS));
    process.jumpWall(jumpMs);
    return { what: `the wall clock of ${process.name} jumps by ${ms(jumpMs)}`, lastsMs: 0 };
  }

  #link(kind: LinkFault, fault: FaultPlan, stream: Stream): Harm | null {
    const { members, peers } = this.#stage;
    const member = this.#anyMember(stream);
    if (member === null || members.length < 2) return null;
    const lastsMs = stream.exponential(fault.durationMs);
    const links = this.#links(kind, member, stream);
    const extraMs = stream.between(50, 2_000);
    for (const [from, to] of links) {
      if (kind === 'clog') peers.clog(from.id, to.id, lastsMs);
      else if (kind === 'slowLink') peers.slow(from.id, to.id, extraMs);
      else peers.cut(from.id, to.id);
    }
    this.#scheduler.later(lastsMs, () => {
      for (const [from, to] of links) {
        if (kind === 'slowLink') peers.slow(from.id, to.id, 0);
        else if (kind !== 'clog') peers.restore(from.id, to.id);
      }
    });
    const which = links.map(([from, to]) => `${from.name}>${to.name}`).join(' ');
    const how = { clog: 'clogged', slowLink: `slower by ${ms(extraMs)}` };
    const done = kind === 'clog' || kind === 'slowLink' ? how[kind] : 'cut';
    return { what: `${which || 'no link'} ${done} for ${ms(lastsMs)}`, lastsMs };
  }

  #links(kind: LinkFault, member: SimMember, stream: Stream): [SimMember, SimMember][] {
    const { members } = this.#stage;
    if (kind === 'isolate') return linksOf(this.#stage, member, 'all');
    if (kind === 'oneWay') {
      return linksOf(this.#stage, member, stream.chance(0.5) ? 'outgoing' : 'incoming');
    }
    return members
      .flatMap((one) => linksOf(this.#stage, one, 'outgoing'))
      .filter(() => stream.chance(0.4));
  }

  #disk(kind: DiskFaultKind, fault: FaultPlan, stream: Stream): Harm | null {
    const member = this.#anyMember(stream);
    if (member === null) return null;
    const { name, device, stateDevice } = member;
    if (kind === 'stallDisk') {
      const lastsMs = stream.exponential(fault.durationMs * 3);
      device.stall(lastsMs);
      return { what: `the disk of ${name} stalls for ${ms(lastsMs)}`, lastsMs };
    }
    if (kind === 'commitError' || kind === 'crashAtCommit') {
      const faults = { commitError: ['EIO', 'ENOSPC'], crashAtCommit: CRASHES } as const;
      const which = stream.pick<CommitFault>(faults[kind]);
      const commits = stream.below(3);
      stateDevice.failAfter(which, commits);
      return { what: `${name} meets ${which} ${commits} commits later`, lastsMs: 0 };
    }
    const error = kind === 'diskFull' ? 'ENOSPC' : 'EIO';
    const steps = stream.below(10);
    device.failAfter(error, steps);
    return { what: `${name} meets ${error} ${steps} disk steps later`, lastsMs: 0 };
  }

  #client(kind: FaultKind, fault: FaultPlan, stream: Stream): Harm | null {
    const { clients, members } = this.#stage;
    const clerk = this.#anyClerk(stream);
    const { name } = clerk.plan;
    switch (kind) {
      case 'breakClients': {
        const broken = clients.breakLinks(() => stream.chance(0.7));
        return broken === 0 ? null : { what: `${broken} connections break`, lastsMs: 0 };
      }
      case 'restartClerk':
        clerk.restart();
        return { what: `${name} dies and comes back`, lastsMs: 0 };
      case 'zombieClerk':
        if (clerk.plan.session === null) return null;
        clerk.replace();
        return { what: `${name} is started twice`, lastsMs: 0 };
      case 'oversleep':
        return this.#oversleep(clerk, stream);
      default: {
        const cut = members.filter(() => stream.chance(0.6));
        const reach = stream.pick(['refused', 'silent'] as const);
        const lastsMs = stream.exponential(fault.durationMs);
        for (const member of cut) clients.setReach(name, member.name, reach);
        this.#scheduler.later(lastsMs, () => {
          for (const member of cut) clients.setReach(name, member.name, 'reachable');
        });
        const whom = cut.map((member) => member.name).join(' ');
        return { what: `to ${name}, ${whom || 'nobody'} is ${reach} for ${ms(lastsMs)}`, lastsMs };
      }
    }
  }

  /** A clerk sleeps until its session has had time to end. */
  #oversleep(clerk: ClerkActor, stream: Stream): Harm | null {
    const { process, plan } = clerk;
    if (plan.sessionTtlMs === null || process === null || process.paused) return null;
    const lastsMs = plan.sessionTtlMs * stream.between(0.8, 3);
    process.pause();
    this.#scheduler.later(lastsMs, () => process.resume('timersFirst'));
    return { what: `${process.name} sleeps for ${ms(lastsMs)}, longer than it may`, lastsMs };
  }
}

function ms(value: number): string {
  return `${value < 1 && value >= 0 ? value.toFixed(2) : Math.round(value)} ms`;
}
