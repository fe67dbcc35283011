import type { Address, Connection } from '../io/index.ts';
import type { MemberId } from '../raft/index.ts';
import { idText, type TransportContext } from './context.ts';
import type { CloseReason } from './framed.ts';
import type { Hello, Lane, Welcome } from './handshake.ts';
import type { Inbound } from './inbound.ts';
import { conflictBetween, type Lineage } from './lineage.ts';
import { Outbound } from './outbound.ts';
import { Places } from './places.ts';
import type { Sender } from './send-queue.ts';
import type { MemberInfo, Peer, PeerMessage } from './types.ts';

const LANES: readonly Lane[] = ['control', 'append', 'bulk'];

/** Events that a member reports to the transport. */
export interface MemberEvents {
  onMessage(message: PeerMessage): void;
  /** A connection to it was lost, and messages perhaps with it. */
  onLost(): void;
  /** It says that this member was removed from the cluster. */
  onRemoved(): void;
  /** It refuses this member, because it holds another life. */
  onOtherLife(): void;
  /** Whether the connection's certificate covers the recorded host of another peer. */
  isOfAnother(connection: Connection): boolean;
}

/**
 * Another member, with one inbound and one outbound connection per lane. A peer has an address and
 * is dialled there. While that fails, messages take the connections that the peer opened. A guest
 * has no address to prove, so it is only answered on its own control connection.
 */
export class Member {
  readonly memberId: MemberId;
  /** Its last reported info; null before the first contact. */
  info: MemberInfo | null = null;
  /** Its last reported lineage; null before the first contact. */
  #lineage: Lineage | null = null;
  /** It has reported its lineage since our last control hello, so the welcome may be older. */
  #hasTold = false;
  /** Messages to it were lost, and `onUnreachable` has not been called since. */
  lossUnreported = false;
  readonly #context: TransportContext;
  readonly #events: MemberEvents;
  readonly #places = new Places();
  readonly #outbound = new Map<Lane, Outbound>();
  readonly #inbound = new Map<Lane, Inbound>();
  /** The process last met; null before. */
  #incarnation: bigint | null = null;
  /** When `onUnreachable` was last called for it; null before. */
  #reportedMs: number | null = null;
  /** Ticks for which it has answered our call without calling us. */
  #uncalledTicks = 0;

  constructor(context: TransportContext, memberId: MemberId, events: MemberEvents) {
    this.#context = context;
    this.memberId = memberId;
    this.#events = events;
  }

  get isGuest(): boolean {
    return this.#places.isEmpty;
  }

  /** Whether the caller may be this member. A peer has to prove that it is at its host. */
  isProvedBy(connection: Connection): boolean {
    if (this.isGuest || this.isRecordedFor(connection)) return true;
    return this.#places.mayBeFor(connection) && !this.#events.isOfAnother(connection);
  }

  /** Whether the connection's certificate covers one of its recorded hosts. */
  isRecordedFor(connection: Connection): boolean {
    return this.#places.isRecordedFor(connection);
  }

  /** It has a connection to us. */
  get present(): boolean {
    return this.#inbound.size > 0;
  }

  /** It is a peer, and control messages reach it on a connection of either side. */
  get connected(): boolean {
    return !this.isGuest && this.#isOpen('control');
  }

  /** It is a peer, and has a control connection to us. */
  get isCalling(): boolean {
    return !this.isGuest && this.#inbound.has('control');
  }

  /** Where it answered our call; null while it has not. */
  get dialledAt(): Address | null {
    const outbound = this.#outbound.get('control');
    return outbound?.open === true ? outbound.address : null;
  }

  /** It answered our call at an address that is not recorded. */
  get isStray(): boolean {
    return this.dialledAt !== null && !this.#places.isRecorded(this.dialledAt);
  }

  /** Makes it a peer that is called at these addresses; does nothing when it already is. */
  callAt(peer: Peer): void {
    const wasGuest = this.isGuest;
    if (!this.#places.set(peer)) return;
    this.#dial();
    if (!wasGuest) return;
    // A guest proved no host, and a peer may be sent the log.
    for (const inbound of this.#inbound.values()) {
      if (this.isProvedBy(inbound.connection)) continue;
      inbound.close({ kind: 'rejected', text: 'the certificate does not cover its address' });
    }
  }

  /** Another member has these addresses for it. They are tried too, if it is a silent peer. */
  hearOf(peer: Peer): void {
    if (!this.isGuest && this.dialledAt === null && this.#places.hear(peer)) this.#dial();
  }

  #dial(): void {
    for (const lane of LANES) {
      this.#outbound.get(lane)?.close({ kind: 'replaced', text: 'the peer has a new address' });
      const target = { memberId: this.memberId, addresses: this.#places.all, lane };
      const outbound: Outbound = new Outbound(this.#context, target, {
        mayAnswer: (address, connection) =>
          this.#places.isRecorded(address) || this.isProvedBy(connection),
        onHello: () => {
          if (lane === 'control') this.#hasTold = false;
        },
        onWelcome: (welcome) => {
          this.#meet(welcome, lane === 'control' && !this.#hasTold);
          if (lane === 'control') outbound.tellLineage();
          this.#forgetLoss();
        },
        onUnfit: (welcome) => this.refuse(welcome.lineage),
        onMessage: this.#events.onMessage,
        onLineage: (lineage) => this.changeLineage(lineage),
        onLost: this.#events.onLost,
        onRemoved: this.#events.onRemoved,
        onOtherLife: this.#events.onOtherLife,
      });
      this.#outbound.set(lane, outbound);
      outbound.wake();
    }
  }

  /** Adopts an inbound connection in place of an older one. The member is up, so dials it now. */
  admit(inbound: Inbound, hello: Hello): void {
    const older = this.#inbound.get(hello.lane);
    this.#inbound.set(hello.lane, inbound);
    this.#meet(hello, hello.lane === 'control');
    if (hello.lane === 'control') this.#hasTold = true;
    older?.close({ kind: 'replaced', text: 'the peer opened another' });
    for (const message of this.#outbound.get(hello.lane)?.takeWaiting() ?? []) {
      inbound.push(message);
    }
    inbound.flush();
    this.#forgetLoss();
    for (const outbound of this.#outbound.values()) outbound.wake();
  }

  /** A late report of a mended link would start an election against a healthy leader. */
  #forgetLoss(): void {
    if (this.connected && this.#isOpen('append')) this.lossUnreported = false;
  }

  #isOpen(lane: Lane): boolean {
    return this.#outbound.get(lane)?.open === true || this.#inbound.has(lane);
  }

  get lineage(): Lineage | null {
    return this.#lineage;
  }

  /** It was refused because of this lineage. */
  refuse(lineage: Lineage): void {
    this.#lineage = lineage;
    this.leaveIfUnfit();
  }

  /** Its lineage has changed. */
  changeLineage(lineage: Lineage): void {
    this.#hasTold = true;
    this.#lineage = lineage;
    this.leaveIfUnfit();
  }

  /** Sends it the local member's new lineage, unless its build knows no lineages. */
  tellLineage(): void {
    if (this.#lineage === null || this.#lineage.levelMax === 1) return;
    this.#outbound.get('control')?.tellLineage();
    if (this.dialledAt === null) this.#inbound.get('control')?.tell(this.#context.self.lineage);
  }

  /** Cuts all connections if the two members do not belong to one cluster any more. */
  leaveIfUnfit(): void {
    if (this.#lineage === null) return;
    if (conflictBetween(this.#context.self.lineage, this.#lineage) === null) return;
    const reason: CloseReason = { kind: 'rejected', text: 'the peer does not fit any more' };
    for (const outbound of this.#outbound.values()) outbound.cut(reason);
    for (const inbound of this.#inbound.values()) inbound.close(reason);
  }

  /** Forgets a connection that has closed. */
  release(inbound: Inbound): void {
    for (const [lane, held] of this.#inbound) {
      if (held !== inbound) continue;
      this.#inbound.delete(lane);
      if (inbound.hasCarried && !this.isGuest && !this.#isOpen(lane)) this.#events.onLost();
    }
  }

  /** Where messages to it go; null when there is no such way. */
  sender(lane: Lane): Sender | null {
    if (this.isGuest && lane !== 'control') return null;
    const outbound = this.#outbound.get(lane) ?? null;
    return outbound?.open === true ? outbound : (this.#inbound.get(lane) ?? outbound);
  }

  tick(silentTicksMax: number): void {
    for (const outbound of this.#outbound.values()) outbound.tick(silentTicksMax);
    for (const inbound of this.#inbound.values()) inbound.tick(silentTicksMax);
    const isUncalled = this.dialledAt !== null && !this.isCalling;
    this.#uncalledTicks = isUncalled ? this.#uncalledTicks + 1 : 0;
    // A peer that cannot dial this member needs a connection of ours to send a snapshot.
    if (this.#uncalledTicks > silentTicksMax) this.#outbound.get('bulk')?.hold();
  }

  /** True when a loss is to be reported now; it then counts as reported. */
  takeReport(nowMs: number, intervalMs: number): boolean {
    if (!this.lossUnreported) return false;
    if (this.#reportedMs !== null && nowMs - this.#reportedMs < intervalMs) return false;
    this.#reportedMs = nowMs;
    this.lossUnreported = false;
    return true;
  }

  close(reason: CloseReason): void {
    for (const outbound of this.#outbound.values()) outbound.close(reason);
    for (const inbound of this.#inbound.values()) inbound.close(reason);
  }

  /**
   * Handles its handshake. Connections to an earlier process of it are now dead.
   * @param isCurrent false if a change of the lineage may have overtaken this handshake
   */
  #meet({ incarnation, info, lineage }: Hello | Welcome, isCurrent: boolean): void {
    this.info = info;
    if (isCurrent || incarnation !== this.#incarnation) this.#lineage = lineage;
    if (incarnation === this.#incarnation) return;
    const restarted = this.#incarnation !== null;
    this.#incarnation = incarnation;
    if (restarted) this.#context.log.info('peer was restarted', { peer: idText(this.memberId) });
    for (const outbound of this.#outbound.values()) {
      if (outbound.open && outbound.incarnation !== incarnation) outbound.reopen();
    }
    for (const inbound of this.#inbound.values()) {
      if (inbound.hello?.incarnation === incarnation) continue;
      inbound.close({ kind: 'replaced', text: 'the peer was restarted' });
    }
  }
}
