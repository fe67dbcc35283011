import type { Address, Connection } from '../io/index.ts';
import type { MemberId } from '../raft/index.ts';
import { idText, type TransportContext } from './context.ts';
import type { CloseReason } from './framed.ts';
import type { Hello, Lane } from './handshake.ts';
import type { Inbound } from './inbound.ts';
import { conflictBetween, type Lineage } from './lineage.ts';
import { Outbound } from './outbound.ts';
import type { Sender } from './send-queue.ts';
import type { MemberInfo, PeerMessage } from './types.ts';

const LANES: readonly Lane[] = ['control', 'append', 'bulk'];

/** Events that a member reports to the transport. */
export interface MemberEvents {
  onMessage(message: PeerMessage): void;
  /** A connection to it was lost, and messages perhaps with it. */
  onLost(): void;
  /** It says that this member was removed from the cluster. */
  onRemoved(): void;
}

/**
 * Another member, with one inbound and one outbound connection per lane. A peer has an address and
 * is dialled there. A guest has none, so it is answered on its own control connection.
 */
export class Member {
  readonly memberId: MemberId;
  /** Its last reported info; null before the first contact. */
  info: MemberInfo | null = null;
  /** Its last reported lineage; null before the first contact. */
  #lineage: Lineage | null = null;
  /** Messages to it were lost, and `onUnreachable` has not been called since. */
  lossUnreported = false;
  readonly #context: TransportContext;
  readonly #events: MemberEvents;
  /** Where it is called; empty for a guest. */
  #addresses: readonly Address[] = [];
  readonly #outbound = new Map<Lane, Outbound>();
  readonly #inbound = new Map<Lane, Inbound>();
  /** The process last met; null before. */
  #incarnation: bigint | null = null;
  /** When `onUnreachable` was last called for it; null before. */
  #reportedMs: number | null = null;

  constructor(context: TransportContext, memberId: MemberId, events: MemberEvents) {
    this.#context = context;
    this.memberId = memberId;
    this.#events = events;
  }

  get isGuest(): boolean {
    return this.#addresses.length === 0;
  }

  /** Whether the caller may be this member. A peer has to prove that it is at its host. */
  isProvedBy(connection: Connection): boolean {
    return this.isGuest || this.#addresses.some(({ host }) => connection.provesHost(host));
  }

  /** It has a connection to us. */
  get present(): boolean {
    return this.#inbound.size > 0;
  }

  /** We have a connection to it that takes control messages. */
  get connected(): boolean {
    return this.#outbound.get('control')?.open === true;
  }

  /** Makes it a peer that is called at these addresses; does nothing when it already is. */
  callAt(addresses: readonly Address[]): void {
    if (sameAddresses(addresses, this.#addresses)) return;
    this.#addresses = addresses;
    for (const lane of LANES) {
      this.#outbound.get(lane)?.close({ kind: 'replaced', text: 'the peer has a new address' });
      const target = { memberId: this.memberId, addresses, lane };
      const outbound: Outbound = new Outbound(this.#context, target, {
        onWelcome: (welcome) => {
          this.#meet(welcome);
          if (lane === 'control') outbound.tellLineage();
          // A late report of a mended link would start an election against a healthy leader.
          if (this.connected && this.#outbound.get('append')?.open) this.lossUnreported = false;
        },
        onUnfit: (welcome) => this.refuse(welcome.lineage),
        onMessage: this.#events.onMessage,
        onLineage: (lineage) => this.changeLineage(lineage),
        onLost: this.#events.onLost,
        onRemoved: this.#events.onRemoved,
      });
      this.#outbound.set(lane, outbound);
      outbound.wake();
    }
  }

  /** Adopts an inbound connection in place of an older one. The member is up, so dials it now. */
  admit(inbound: Inbound, hello: Hello): void {
    const older = this.#inbound.get(hello.lane);
    this.#inbound.set(hello.lane, inbound);
    this.#meet(hello);
    older?.close({ kind: 'replaced', text: 'the peer opened another' });
    for (const outbound of this.#outbound.values()) outbound.wake();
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
    this.#lineage = lineage;
    this.leaveIfUnfit();
  }

  /** Sends it the local member's new lineage, unless its build knows no lineages. */
  tellLineage(): void {
    if (this.#lineage === null || this.#lineage.levelMax === 1) return;
    this.#outbound.get('control')?.tellLineage();
    if (this.isGuest) this.#inbound.get('control')?.tell(this.#context.self.lineage);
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
    for (const [lane, held] of this.#inbound) if (held === inbound) this.#inbound.delete(lane);
  }

  /** Where messages to it go; null when there is no such way. */
  sender(lane: Lane): Sender | null {
    if (!this.isGuest) return this.#outbound.get(lane) ?? null;
    return lane === 'control' ? (this.#inbound.get('control') ?? null) : null;
  }

  tick(silentTicksMax: number): void {
    for (const outbound of this.#outbound.values()) outbound.tick(silentTicksMax);
    for (const inbound of this.#inbound.values()) inbound.tick(silentTicksMax);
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

  /** Handles its handshake. Connections to an earlier process of it are now dead. */
  #meet({ incarnation, info, lineage }: Pick<Hello, 'incarnation' | 'info' | 'lineage'>): void {
    this.info = info;
    this.#lineage = lineage;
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

function sameAddresses(some: readonly Address[], others: readonly Address[]): boolean {
  if (some.length !== others.length) return false;
  return some.every(({ host, port }, i) => host === others[i]?.host && port === others[i]?.port);
}
