import {
  type AuthRefusal,
  type Command,
  type Compare,
  decodeAuthCommand,
  decodeCall,
  decodeCommand,
  isAuthCommand,
  isCall,
  type LeaseOperation,
  type Operation,
  type Put,
  type Txn,
  type TxnOperation,
} from '../api/index.ts';
import { bytesKey } from '../lib/index.ts';
import type { Entry } from '../raft/index.ts';
import { decodeBatch } from '../replica/index.ts';
import { needsOf, readingKey, readsOf } from './access/needs.ts';
import { ReplayAccess } from './access/replay-access.ts';
import { type Denial, denialOf, mayDo, type Need, ownerOf } from './access/rights.ts';
import { ReplayCluster } from './replay-cluster.ts';
import { type LeaseEnd, ReplayLeases } from './replay-leases.ts';
import { ReplaySessions } from './replay-sessions.ts';
import { ReplayTime } from './replay-time.ts';

const NOTHING = new Uint8Array(0);

/**
 * The reason why a command was denied or an auth change was refused. `withheld`: a retry does not
 * get its kept answer. Otherwise null.
 */
export type Verdict = Denial | AuthRefusal | 'withheld' | null;

/** The sender of a command, and its term. */
interface Context {
  readonly term: number;
  /** Null: everything is allowed. */
  readonly user: string | null;
}

/** A revision's change to one key. */
export interface ReplayChange {
  readonly revision: number;
  readonly type: 'put' | 'delete';
  /** One character for each byte, so that it orders as its bytes do. */
  readonly key: string;
  /** Empty after a deletion. */
  readonly value: Uint8Array;
  /** 0 after a deletion, as `version`. */
  readonly createRevision: number;
  readonly version: number;
  /** The key's previous change, or null. */
  readonly before: ReplayChange | null;
}

/** A condition on a key's create revision. */
export interface ReplayCondition {
  readonly key: string;
  readonly createRevision: number;
}

/**
 * Re-executes the committed log in a model that shares no code with the state machine. It tracks
 * revisions, their changes and compactions. It supports only the commands that the simulated
 * clients send, and refuses others.
 */
export class Replay {
  readonly #cluster = new ReplayCluster();
  readonly #time = new ReplayTime();
  readonly #sessions = new ReplaySessions(this.#cluster);
  readonly #leases = new ReplayLeases();
  /** Users, roles, and what they may do. */
  readonly access = new ReplayAccess();
  #verdicts: readonly Verdict[] = [];
  /** Called just before each lease ends. */
  readonly leaseWatchers = new Set<(lease: bigint, end: LeaseEnd) => void>();
  /** Called before each conditional change. */
  readonly conditionWatchers = new Set<(condition: ReplayCondition) => void>();
  readonly #keys = new Map<string, ReplayChange>();
  /** By revision; the first that a command makes is 2. */
  readonly #revisions: (readonly ReplayChange[])[] = [[], []];
  readonly #compactions = new Set<number>();
  #compactRevision = 0;
  /** The changes of the current command. */
  #changes: ReplayChange[] = [];
  /** The rights to read what its answer reveals. */
  #revealed: Need[] = [];

  /** The newest one. */
  get revision(): number {
    return this.#revisions.length - 1;
  }

  /** The oldest that can still be read; 0: nothing was compacted. */
  get compactRevision(): number {
    return this.#compactRevision;
  }

  /** Whether the history was compacted to exactly this revision at some time. */
  wasCompactedTo(revision: number): boolean {
    return this.#compactions.has(revision);
  }

  /** In the order in which the command made them. */
  changesOf(revision: number): readonly ReplayChange[] {
    return this.#revisions[revision] ?? [];
  }

  /** Up to `count` most recently changed keys. */
  recentKeys(count: number): readonly string[] {
    const keys = new Set<string>();
    for (let revision = this.revision; revision > 1 && keys.size < count; revision--) {
      for (const { key } of this.changesOf(revision)) keys.add(key);
    }
    return [...keys].slice(0, count);
  }

  /** Feature level of the cluster. */
  get level(): number {
    return this.#cluster.level;
  }

  /** Leases that have not ended. */
  get leases(): number {
    return this.#leases.count;
  }

  /** One for each command of the last entry. */
  get verdicts(): readonly Verdict[] {
    return this.#verdicts;
  }

  /** A key's current state, or null if it does not exist. */
  at(key: string): ReplayChange | null {
    return this.#keys.get(key) ?? null;
  }

  /** Existing keys with this prefix. */
  below(prefix: string): ReplayChange[] {
    return [...this.#keys.values()].filter(({ key }) => key.startsWith(prefix));
  }

  /** The next committed entry. */
  apply(entry: Entry): void {
    const batch = entry.kind === 'command' ? decodeBatch(entry.data) : null;
    const { timeMs, commands } = batch ?? { timeMs: 0, commands: [] };
    this.#time.advance({ term: entry.term, timeMs }, this.#cluster.level);
    this.#sessions.advanceTo(this.#time.sessionMs);
    for (const lease of this.#leases.advanceTo(this.#time)) {
      this.#endLease(lease, { how: 'expired', term: entry.term });
    }
    this.#verdicts = commands.map((bytes) => {
      const idsPassedOver = this.#cluster.execute(bytes);
      if (idsPassedOver === null) return this.#applyBytes(bytes, entry.term);
      this.#sessions.passOverIds(idsPassedOver);
      return null;
    });
    this.access.endEntry(entry.index);
  }

  #applyBytes(bytes: Uint8Array, term: number): Verdict {
    const { caller, command } = isCall(bytes)
      ? decodeCall(bytes)
      : { caller: undefined, command: bytes };
    const rights = this.access.now;
    const denial = denialOf(rights, caller);
    if (denial !== null) return denial;
    const user = ownerOf(rights, caller);
    if (!isAuthCommand(command)) return this.#applyCommand(decodeCommand(command), { term, user });
    if (!mayDo(rights, user, ['root'])) return 'PERMISSION_DENIED';
    return this.access.execute(decodeAuthCommand(command), this.#time.logMs);
  }

  #applyCommand(command: Command, context: Context): Verdict {
    const { user } = context;
    if (command.type === 'openSession') {
      return this.#sessions.open(command, user) ? null : 'PERMISSION_DENIED';
    }
    if (command.type === 'closeSession') {
      return this.#sessions.close(command, user) ? null : 'PERMISSION_DENIED';
    }
    const { session, operation } = command;
    if (session !== null) {
      const admission = this.#sessions.admit(session, user);
      if (admission === 'denied') return 'PERMISSION_DENIED';
      if (admission === 'refused') return null;
      if (admission === 'answered') {
        return mayDo(this.access.now, user, this.#sessions.needsOf(session)) ? null : 'withheld';
      }
    }
    if (this.#isAllowed(operation, user)) {
      this.#revealed = [];
      if (this.level >= 3) this.#leases.fixEnds(operation);
      this.#change(operation, context);
      if (session !== null) this.#sessions.keep(session, this.#revealed);
      return null;
    }
    if (session !== null) this.#sessions.deny(session);
    return 'PERMISSION_DENIED';
  }

  #isAllowed(operation: Operation, user: string | null): boolean {
    if (user === null) return true;
    const needs = needsOf(operation, (lease) => this.#leases.keysOf(lease));
    return mayDo(this.access.now, user, needs);
  }

  #change(operation: Operation, { term }: Context): void {
    if (isOfLease(operation)) return this.#changeLease(operation, term);
    this.#inOneRevision(() => this.#execute(operation));
  }

  #inOneRevision(change: () => void): void {
    this.#changes = [];
    change();
    if (this.#changes.length > 0) this.#revisions.push(this.#changes);
  }

  #changeLease(operation: LeaseOperation, term: number): void {
    const { lease } = operation;
    if (operation.type === 'leaseGrant') this.#leases.grant(lease, operation.ttlMs);
    else if (operation.type === 'leaseKeepAlive') this.#leases.keepAlive(lease);
    else if (this.#leases.lives(lease)) this.#endLease(lease, { how: 'revoked', term });
  }

  #endLease(lease: bigint, end: Pick<LeaseEnd, 'how' | 'term'>): void {
    const life = this.#leases.lifeOf(lease);
    for (const watch of this.leaseWatchers) watch(lease, { ...end, ...life });
    this.#inOneRevision(() => {
      for (const key of this.#leases.end(lease)) this.#deleteKey(key);
    });
  }

  #execute(operation: Exclude<Operation, LeaseOperation> | TxnOperation): void {
    switch (operation.type) {
      case 'put':
        if (this.#isRefused(operation)) return;
        this.#revealIf(operation.prevKv, () => this.#put(operation.key, operation.value));
        return this.#leases.attach(bytesKey(operation.key), operation.lease ?? null);
      case 'append': {
        const before = this.#keys.get(bytesKey(operation.key))?.value ?? NOTHING;
        return this.#put(operation.key, Buffer.concat([before, operation.value]));
      }
      case 'delete': {
        const { prevKv, range } = operation;
        return this.#revealIf(prevKv, () => this.#delete(bytesKey(range.from), range.to));
      }
      case 'txn':
        return this.#executeTxn(operation);
      case 'compact':
        return this.#compact(operation.revision);
      case 'skip':
      case 'range':
        return;
      default:
        throw new Error(`the replay knows no ${operation.type}`);
    }
  }

  /** Makes a change. With `prevKv`, the answer holds the values that it replaces. */
  #revealIf(prevKv: boolean, change: () => void): void {
    const first = this.#changes.length;
    change();
    for (const { key, before } of prevKv ? this.#changes.slice(first) : []) {
      if (before !== null) this.#revealed.push(readingKey(key));
    }
  }

  /** All steps or none. */
  #executeTxn(txn: Txn): void {
    const { compares, success, failure } = txn;
    const holds = compares.every((compare) => this.#holds(compare));
    const steps = holds ? success : failure;
    if (steps.some((step) => step.type === 'put' && this.#isRefused(step))) return;
    for (const { range, operand } of holds && steps.length > 0 ? compares : []) {
      const condition = { key: bytesKey(range.from), createRevision: Number(operand.value) };
      for (const watch of this.conditionWatchers) watch(condition);
    }
    for (const step of steps) this.#execute(step);
    this.#revealed = this.#revealed.concat(readsOf(txn));
  }

  #holds({ range, relation, operand }: Compare): boolean {
    if (range.to !== null && bytesKey(range.to) !== `${bytesKey(range.from)}\0`) {
      throw new Error('the replay knows no conditions on ranges');
    }
    if (relation !== 'equal' || operand.target !== 'createRevision') {
      throw new Error(`the replay knows no condition "${relation}" on a ${operand.target}`);
    }
    return (this.#keys.get(bytesKey(range.from))?.createRevision ?? 0) === operand.value;
  }

  /** True if the put names a lease that has ended. */
  #isRefused({ lease, ignoreValue, ignoreLease }: Put): boolean {
    if (ignoreValue === true || ignoreLease === true) {
      throw new Error('the replay knows no kept values and leases');
    }
    return lease !== undefined && !this.#leases.lives(lease);
  }

  #put(keyBytes: Uint8Array, value: Uint8Array): void {
    const key = bytesKey(keyBytes);
    const before = this.#keys.get(key) ?? null;
    const revision = this.revision + 1;
    const change: ReplayChange = {
      ...{ revision, type: 'put', key, value, before },
      createRevision: before?.createRevision ?? revision,
      version: (before?.version ?? 0) + 1,
    };
    this.#keys.set(key, change);
    this.#changes.push(change);
  }

  #delete(from: string, to: Uint8Array | null): void {
    const end = to === null ? null : bytesKey(to);
    const doomed = [...this.#keys.keys()].filter((key) => key >= from && (!end || key < end));
    for (const key of doomed.sort()) this.#deleteKey(key);
  }

  #deleteKey(key: string): void {
    const before = this.#keys.get(key) ?? null;
    this.#keys.delete(key);
    this.#leases.attach(key, null);
    const deletion = { type: 'delete', value: NOTHING, createRevision: 0, version: 0 } as const;
    this.#changes.push({ revision: this.revision + 1, key, before, ...deletion });
  }

  #compact(revision: number): void {
    if (revision <= this.#compactRevision || revision > this.revision) return;
    this.#compactRevision = revision;
    this.#compactions.add(revision);
  }
}

function isOfLease(operation: Operation): operation is LeaseOperation {
  const { type } = operation;
  return type === 'leaseGrant' || type === 'leaseKeepAlive' || type === 'leaseRevoke';
}
