import {
  type AccessNeed,
  type Alarm,
  type Answer,
  type ChangesPage,
  type ChangesRequest,
  type Command,
  type Compact,
  type CompactResult,
  changesRequestOf,
  changesResultOf,
  encodeAnswer,
  isAlarmCommand,
  isAuthCommand,
  isCall,
  isMemberCommand,
  type KvError,
  type Operation,
  type Query,
  type SessionRef,
  type Skip,
  type Txn,
  type TxnResult,
  validateCommand,
  validateOperation,
  validateQuery,
} from '../api/index.ts';
import { assert, ByteWriter, type OrderedStore, unreachable } from '../lib/index.ts';
import { ALARMS_LEVEL, Alarms } from './alarms.ts';
import { AUTH_LEVEL, Auth } from './auth.ts';
import type { CommandBatch } from './batch.ts';
import {
  afterClusterCommand,
  type ClusterLife,
  type ClusterState,
  clusterOf,
  decodeClusterCommand,
  isClusterCommand,
  LEVEL_MAX,
  sessionIdsPassedOver,
  writeClusterRow,
} from './cluster.ts';
import { Compaction } from './compaction.ts';
import { Guard, type Sender, type UserRights } from './guard.ts';
import { changeLease, endLease, type LeaseParts } from './lease-commands.ts';
import { Leases } from './leases.ts';
import { KV_LIMITS, type KvLimits } from './limits.ts';
import { MEMBERS_LEVEL, MemberRows, type Members } from './members.ts';
import { Mvcc } from './mvcc.ts';
import {
  type KvPosition,
  positionOf,
  readCounters,
  readPositionRow,
  writeCounters,
  writePositionRow,
} from './position.ts';
import {
  answerOf,
  decodedCall,
  decodedCommand,
  errorOf,
  NOT_A_COMMAND,
  refuse,
} from './refusals.ts';
import { Sessions } from './sessions.ts';
import { StateTime } from './state-time.ts';
import { CLUSTER_KEY, COUNTERS_KEY, POSITION_KEYS, POSITION_TABLE, Tables } from './tables.ts';
import type { OperationTally } from './tally.ts';
import { executeTxn } from './txn.ts';

export interface KvStateMachineOptions {
  readonly store: OrderedStore;
  readonly limits?: KvLimits;
  readonly firstLevel?: number;
}

/**
 * The key/value state machine. The same batches yield the same answers and the same state, on every
 * member and every time. All state is in the store's tables (docs/STATE.md); a machine that is made
 * on the store of another goes on where that one was after its last batch.
 */
export class KvStateMachine {
  readonly #store: OrderedStore;
  readonly #tables: Tables;
  readonly #limits: KvLimits;
  readonly #leases: Leases;
  readonly #mvcc: Mvcc;
  readonly #parts: LeaseParts;
  readonly #compaction: Compaction;
  readonly #sessions: Sessions;
  readonly #alarms: Alarms;
  readonly #members: MemberRows;
  readonly #auth: Auth;
  readonly #guard: Guard;
  readonly #row = new ByteWriter();
  /** Index of the last batch; 0 before the first. */
  #index: number;
  readonly #time: StateTime;
  #cluster: ClusterState;
  /** Changes that the commands of this batch made so far. */
  #changes = 0;

  /**
   * `firstLevel`: feature level of a state that begins here; default the newest one. A member
   * begins at 1, because members of older builds may execute the same log.
   * @throws ClusterLevelError, StateFormatError when a newer build wrote the store's rows.
   */
  constructor({ store, limits = KV_LIMITS, firstLevel = LEVEL_MAX }: KvStateMachineOptions) {
    this.#store = store;
    const cluster = clusterOf((table, key) => store.get(table, key));
    const tables = new Tables(store);
    this.#tables = tables;
    const { index, term, hash } = readPositionRow(store.get(POSITION_TABLE, POSITION_KEYS.applied));
    this.#index = index;
    this.#cluster =
      index > 0 ? cluster : { ...cluster, level: Math.max(cluster.level, firstLevel) };
    tables.restoreHash(hash);
    const counters = readCounters(tables.get('counters', COUNTERS_KEY));
    const { revision, compactRevision, logTimeMs, termStart } = counters;
    this.#limits = limits;
    const time = new StateTime({ tables, logTimeMs, termStart, term });
    this.#time = time;
    this.#leases = new Leases({ tables, limits, time });
    this.#mvcc = new Mvcc({ tables, limits, leases: this.#leases, revision, compactRevision });
    this.#parts = { mvcc: this.#mvcc, leases: this.#leases };
    this.#compaction = new Compaction({ tables, limits, next: counters.compactionNext });
    this.#sessions = new Sessions({ tables, limits, nextId: counters.nextSessionId, time });
    this.#alarms = new Alarms(tables, limits.alarmsMax);
    this.#members = new MemberRows(tables);
    this.#auth = new Auth({ tables, limits, time, quotas: this.#mvcc.quotas });
    this.#guard = new Guard(this.#auth, this.#leases);
  }

  /** How far the state goes: up to the last batch applied. */
  get position(): KvPosition {
    return positionOf((table, key) => this.#store.get(table, key));
  }

  /** Feature level of the cluster: which results the state gives. */
  get level(): number {
    return this.#cluster.level;
  }

  /** Which life of the cluster this is; null until a leader gave one. */
  get life(): ClusterLife | null {
    return this.#cluster.life;
  }

  /** Alarms that were raised by hand. */
  get alarms(): readonly Alarm[] {
    return this.#alarms.raised;
  }

  /** Users, and who of them is logged in. */
  get auth(): Pick<Auth, 'state' | 'user' | 'tokenOwner' | 'quotas'> {
    return this.#auth;
  }

  /** Why the sender may not do that, by the state as it is now; null: allowed. */
  refusalOf(sender: Sender, need: AccessNeed): KvError | null {
    return this.#guard.refusalOf(sender, need);
  }

  /** Null until a leader told who the members are; another object after each change. */
  get members(): Members | null {
    return this.#members.present;
  }

  /** Revision of the newest change; 1 in an empty store. */
  get revision(): number {
    return this.#mvcc.revision;
  }

  /** The oldest revision that can be read; 0 while nothing was compacted. */
  get compactRevision(): number {
    return this.#mvcc.compactRevision;
  }

  /**
   * True while rows below the compact revision wait for their removal. It goes on with every batch,
   * also an empty one: whoever wants the room soon sees to it that there are some.
   */
  get compacting(): boolean {
    return this.#compaction.next !== null;
  }

  /** The same, or while a quota counts the keys that were there before it. */
  get hasSteps(): boolean {
    return this.compacting || this.#mvcc.quotas.isCounting;
  }

  /** Counters of key operations since this state machine was created. */
  get tally(): Readonly<OperationTally> {
    return this.#tables.tally;
  }

  /** Number of keys. */
  get keys(): number {
    return this.#tables.keys;
  }

  /** Number of leases. */
  get leases(): number {
    return this.#leases.count;
  }

  /**
   * Log time, milliseconds, at which a lease may be over; null without leases. A leader sees to it
   * that an entry, if only an empty one, reaches that time: only entries end leases.
   */
  get nextLeaseDeadlineMs(): number | null {
    return this.#leases.nextDeadlineMs;
  }

  /** Number of sessions. */
  get sessions(): number {
    return this.#sessions.count;
  }

  /** Log time of the last batch, milliseconds; never runs back. */
  get logTimeMs(): number {
    return this.#time.logTimeMs;
  }

  /**
   * Hash over the whole replicated state, 32 hexadecimal digits: equal states have equal hashes,
   * however they came about. Costs nothing: it is kept up to date.
   */
  stateHash(): string {
    return this.#tables.hash;
  }

  /** The same from a full scan. */
  recomputeStateHash(): string {
    return this.#tables.recomputeHash();
  }

  /**
   * Executes a batch: one encoded `Answer` for each command, in order. Nothing that a door lets in
   * makes it throw.
   * @throws InvariantViolation when `index` is not above the one applied before; ClusterLevelError
   * when the cluster has outgrown this build. Nothing was changed then.
   */
  apply(batch: CommandBatch): Uint8Array[] {
    const { index, term, timeMs } = batch;
    assert(index > this.#index, 'batch applied again', { index, applied: this.#index });
    // A level that this build does not know is found before anything changes.
    for (const command of batch.commands) decodeClusterCommand(command);
    this.#time.advance({ term, timeMs }, this.level);
    this.#sessions.endExpired(this.level);
    this.#leases.startBatch();
    this.#changes = 0;
    if (this.#index === 0 && this.level > 1) this.#saveCluster();
    this.#endExpiredLeases();
    const answers = batch.commands.map((command) => this.#applyCommand(command));
    if (batch.change != null) this.#members.follow(batch.change);
    this.#sessions.flush();
    this.#mvcc.endBatch();
    this.#compaction.advance(this.#mvcc.compactRevision, this.#changes);
    this.#saveCounters();
    this.#index = index;
    this.#savePosition(batch);
    return answers;
  }

  /**
   * Answers a query from the state after the last batch: an encoded `Answer`. Changes nothing.
   * @param nowMs log time now, as far as this member knows: for what is counted down till the next
   */
  query(query: Query, nowMs: number = this.#time.logTimeMs): Uint8Array {
    return encodeAnswer(answerOf(() => this.#read(query, nowMs)));
  }

  /**
   * A page of the history, from a revision on. Keys and values are views: they live until the next
   * batch. Whoever follows asks again when `revision` has risen.
   * @throws KvError COMPACTED.
   */
  changes(request: ChangesRequest): ChangesPage {
    return this.#mvcc.changes(request);
  }

  #read({ serializable, query, answerBytesMax, caller, page }: Query, nowMs: number): Answer {
    refuse(validateQuery({ serializable, query }));
    const rights = this.#guard.rightsOf(caller);
    this.#guard.demandQuery(rights, query);
    const { revision } = this.#mvcc;
    this.#mvcc.begin(answerBytesMax);
    switch (query.type) {
      case 'range':
        return page === true ? this.#mvcc.page(query) : this.#mvcc.range(query);
      case 'txn':
        return executeTxn(this.#mvcc, query);
      case 'resolve':
        return this.#sessions.resolve(query, rights?.user ?? null);
      case 'leaseTimeToLive': {
        const times = this.#leases.timeToLive(query.lease, nowMs);
        const keys = query.keys ? this.#mvcc.attachedKeys(query.lease) : [];
        return { type: 'leaseTimeToLive', revision, ...times, keys };
      }
      case 'leases':
        return { type: 'leases', revision, leases: this.#leases.list() };
      case 'changes': {
        const page = this.changes(changesRequestOf(query, revision));
        return changesResultOf(query, page, revision);
      }
      default:
        return unreachable(query);
    }
  }

  // ── commands ─────────────────────────────────────────────────────────────────────────────────

  #applyCommand(bytes: Uint8Array): Uint8Array {
    if (isClusterCommand(bytes)) return encodeAnswer(this.#applyClusterCommand(bytes));
    if (isMemberCommand(bytes)) return encodeAnswer(this.#applyMemberCommand(bytes));
    const call = this.level >= AUTH_LEVEL && isCall(bytes) ? decodedCall(bytes) : null;
    const sender = call === null ? undefined : call.caller;
    // An answer that says who may not is given before anything else is looked at.
    try {
      return this.#applyFrom(sender, call?.command ?? bytes);
    } catch (cause) {
      return encodeAnswer(errorOf(cause));
    }
  }

  /** @throws KvError for a sender who may not do that, or is not known. */
  #applyFrom(sender: Sender, bytes: Uint8Array): Uint8Array {
    const rights = this.#guard.rightsOf(sender);
    if (isAlarmCommand(bytes)) {
      this.#guard.demandRoot(rights);
      return encodeAnswer(this.#applyAlarmCommand(bytes));
    }
    if (isAuthCommand(bytes)) {
      this.#guard.demandRoot(rights);
      return this.#applyAuthCommand(bytes);
    }
    const command = decodedCommand(bytes, this.level);
    if (command === null) return encodeAnswer(NOT_A_COMMAND);
    if (command.type !== 'operation') return encodeAnswer(this.#applyToSession(command, rights));
    const { session, operation } = command;
    if (session === null) return encodeAnswer(this.#execute(operation, rights));
    return this.#applyInSession(session, operation, rights);
  }

  #applyClusterCommand(bytes: Uint8Array): Answer {
    const command = decodeClusterCommand(bytes);
    if (command === null) return NOT_A_COMMAND;
    const state = afterClusterCommand(this.#cluster, command);
    if (state.life !== null && state.life !== this.#cluster.life) {
      this.#sessions.passOverIds(sessionIdsPassedOver(state.life.id));
    }
    this.#cluster = state;
    this.#saveCluster();
    return { type: 'skip' };
  }

  #applyAlarmCommand(bytes: Uint8Array): Answer {
    if (this.level < ALARMS_LEVEL) return NOT_A_COMMAND;
    this.#alarms.execute(bytes);
    return { type: 'skip' };
  }

  #applyMemberCommand(bytes: Uint8Array): Answer {
    const isKnown = this.level >= MEMBERS_LEVEL && this.#members.execute(bytes);
    return isKnown ? { type: 'skip' } : NOT_A_COMMAND;
  }

  #applyAuthCommand(bytes: Uint8Array): Uint8Array {
    const reply = this.level < AUTH_LEVEL ? null : this.#auth.execute(bytes);
    return reply ?? encodeAnswer(NOT_A_COMMAND);
  }

  #saveCluster(): void {
    this.#row.clear();
    writeClusterRow(this.#row, this.#cluster);
    const was = this.#tables.get('counters', CLUSTER_KEY);
    this.#tables.put('counters', CLUSTER_KEY, this.#row.view(), was);
  }

  /** @throws KvError */
  #applyToSession(
    command: Exclude<Command, { type: 'operation' }>,
    rights: UserRights | null,
  ): Answer {
    refuse(validateCommand(command));
    const user = rights?.user ?? null;
    if (command.type === 'openSession') return this.#sessions.open(command, user);
    this.#sessions.close(command, user);
    return { type: 'closeSession' };
  }

  /**
   * Exactly once: what comes again gets the kept answer; also a refused operation has one.
   * @throws KvError for what has no place in the session: it uses up no seq.
   */
  #applyInSession(ref: SessionRef, operation: Operation, rights: UserRights | null): Uint8Array {
    const admission = this.#sessions.admit(ref, rights?.user ?? null);
    if (admission.type === 'answered') return admission.answer;
    const answer = encodeAnswer(this.#execute(operation, rights));
    this.#sessions.record(admission.session, answer);
    return answer;
  }

  #execute(operation: Operation, rights: UserRights | null): Answer {
    // Not through `answerOf`: a closure for every command counts.
    try {
      refuse(validateOperation(operation));
      this.#guard.demandOperation(rights, operation);
      if (operation.type === 'skip') return { type: 'skip' };
      this.#mvcc.begin();
      const result = this.#change(operation);
      this.#changes += this.#mvcc.commit();
      return result;
    } catch (cause) {
      return errorOf(cause);
    }
  }

  /** Refused single operations have changed nothing yet; of a transaction parts may have run. */
  #change(operation: Exclude<Operation, Skip>): Answer {
    switch (operation.type) {
      case 'put':
        return this.#mvcc.put(operation);
      case 'append':
        return this.#mvcc.append(operation);
      case 'delete':
        return this.#mvcc.delete(operation);
      case 'txn':
        return this.#changeAllOrNothing(operation);
      case 'compact':
        return this.#compact(operation);
      case 'leaseGrant':
      case 'leaseKeepAlive':
      case 'leaseRevoke':
        return changeLease(operation, this.#parts);
      default:
        return unreachable(operation);
    }
  }

  #changeAllOrNothing(txn: Txn): TxnResult {
    this.#tables.startJournal();
    try {
      const result = executeTxn(this.#mvcc, txn);
      this.#mvcc.quotas.demandRoom();
      this.#tables.dropJournal();
      return result;
    } catch (cause) {
      this.#tables.rollBack();
      throw cause;
    }
  }

  #compact({ revision }: Compact): CompactResult {
    const previous = this.#mvcc.compactRevision;
    this.#mvcc.compactTo(revision);
    this.#compaction.start(previous);
    return { type: 'compact', revision: this.#mvcc.revision };
  }

  // ── leases ───────────────────────────────────────────────────────────────────────────────────

  /** Those whose time is over: each with its keys in one revision, so many rows in one batch. */
  #endExpiredLeases(): void {
    let rowsLeft = this.#limits.expiryRowsPerBatchMax;
    while (rowsLeft > 0) {
      const lease = this.#leases.takeExpired(this.level);
      if (lease === null) return;
      this.#mvcc.begin();
      rowsLeft -= endLease(lease, this.#parts) + 1;
      this.#changes += this.#mvcc.commit();
    }
  }

  // ── counters and position ────────────────────────────────────────────────────────────────────

  #saveCounters(): void {
    this.#row.clear();
    writeCounters(this.#row, {
      revision: this.#mvcc.revision,
      nextSessionId: this.#sessions.nextId,
      logTimeMs: this.#time.logTimeMs,
      termStart: this.#time.termStart,
      compactRevision: this.#mvcc.compactRevision,
      compactionNext: this.#compaction.next,
    });
    const was = this.#tables.get('counters', COUNTERS_KEY);
    this.#tables.put('counters', COUNTERS_KEY, this.#row.view(), was);
  }

  #savePosition({ index, term, conf }: CommandBatch): void {
    this.#row.clear();
    writePositionRow(this.#row, { index, term, hash: this.#tables.saveHash(), level: this.level });
    this.#store.put(POSITION_TABLE, POSITION_KEYS.applied, this.#row.view());
    if (conf !== null) this.#store.put(POSITION_TABLE, POSITION_KEYS.conf, conf);
  }
}
