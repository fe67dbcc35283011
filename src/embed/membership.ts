import type { MemberRecord } from '../api/index.ts';
import { LogThrottle, sleep, type Timer } from '../io/index.ts';
import { DecodeError, type Deferred, deferred, nullOn } from '../lib/index.ts';
import { type MemberId, votersOf } from '../raft/index.ts';
import {
  isAnyHost,
  type MemberChanges,
  MemberRemovedError,
  Roster,
  stayMs,
} from '../server/shared.ts';
import type { Call } from './calls.ts';
import { type ChangesParts, openChanges } from './changes.ts';
import type { Directory } from './directory.ts';
import { quoted, ReplicaError } from './error.ts';
import { EMBED_LIMITS } from './limits.ts';
import { lineageOf } from './peers.ts';
import { firstConfOf, type MemberList, namesOf, peerOf, urlOf } from './place.ts';
import { decodeQuestion, encodeListAnswer, type Outcome, type Question } from './questions.ts';
import { Relay } from './relay.ts';

const PENDING: Outcome = { progress: 'pending', reply: null };
const FAILED: Outcome = { progress: 'failed', reply: null };

export interface MembershipParts extends Omit<ChangesParts, 'roster' | 'memberId'> {
  readonly directory: Directory;
  readonly onFailure: (error: Error) => void;
}

/** Follows the cluster's members, and passes on the requests that change them. */
export class Membership {
  readonly roster: Roster;
  readonly relay: Relay;
  readonly #parts: MembershipParts;
  readonly #memberId: MemberId;
  readonly #changes: MemberChanges;
  readonly #gate: LogThrottle;
  readonly #stopping = new AbortController();
  /** The outcomes of newcomers' questions by id, oldest first. */
  readonly #outcomes = new Map<bigint, Outcome>();
  /** Calls that remove this member itself. They succeed before it stops. */
  readonly #ownRemovals = new Set<Call>();
  readonly #joined: Deferred<void> = deferred();
  #timer: Timer | null = null;
  #stay: Timer | null = null;
  #isMoving = false;

  constructor(parts: MembershipParts) {
    const { config, directory, transport, sessions, replica } = parts;
    const { place } = directory;
    const { memberId, clusterId } = place;
    this.#parts = parts;
    this.#memberId = memberId;
    this.#gate = new LogThrottle(config.log, config.io.clock);
    this.roster = new Roster({
      clusterId,
      memberId,
      confState: firstConfOf(place),
      first: place.members,
      known: () => sessions.members,
      peerOf: (member) => peerOf(member, config.members),
      onChange: ({ members }) => this.#changed(members),
      onRemoved: () => this.removed(stayMs(this.#leader, { memberId, timing: config.timing })),
    });
    this.#changes = openChanges({ ...parts, memberId, roster: this.roster });
    this.relay = new Relay({
      config,
      memberId,
      transport,
      leader: () => replica.status().leader,
      decide: (request, done) => this.#changes.request(request, done),
    });
    this.roster.connect(transport);
    this.#look();
  }

  /** Resolves when this member votes, and the member that it replaces has left. */
  get joined(): Promise<void> {
    return this.#joined.promise;
  }

  /** Tells the peers the life, the level and the voters. An empty member relies on them. */
  tellPeers(): void {
    const { transport, sessions, directory, replica } = this.#parts;
    const life = sessions.life ?? directory.life;
    const voters = votersOf(replica.confState);
    transport.setLineage({ ...lineageOf(this.#list, life), voters });
  }

  /** Answers at once; see questions.ts. */
  answer(bytes: Uint8Array | undefined): Uint8Array {
    const question = bytes === undefined ? null : nullOn(DecodeError, () => decodeQuestion(bytes));
    const outcome = question === null ? FAILED : this.#outcomeOf(question);
    return encodeListAnswer({ ...outcome, list: this.#list });
  }

  /** Removes the member of this name, and a successor of the same name. Ends `call`. */
  remove(name: string, call: Call): void {
    const ended = new AbortController();
    call.onEnd = () => {
      this.#ownRemovals.delete(call);
      ended.abort();
    };
    this.#remove(name, call, ended.signal).then(
      () => call.end(() => undefined),
      (error: unknown) => call.end(() => Promise.reject(error)),
    );
  }

  /** This member was removed, and stops after `delayMs`. */
  removed(delayMs: number): void {
    const { config, onFailure } = this.#parts;
    for (const call of this.#ownRemovals) call.end(() => undefined);
    if (this.#stopping.signal.aborted) return;
    this.#stay ??= config.io.clock.setTimer(delayMs, () => {
      config.log.warn('this member was removed from the cluster, and stops');
      onFailure(new MemberRemovedError(config.name, null));
    });
  }

  stop(): void {
    this.#stopping.abort();
    this.#timer?.cancel();
    this.#stay?.cancel();
    this.#changes.close();
    this.relay.keepOnly(null);
  }

  get #leader(): MemberId | null {
    return this.#parts.replica.status().leader;
  }

  get #list(): MemberList {
    const { sessions, directory } = this.#parts;
    const isRecorded = sessions.members !== null || directory.place.isRecorded;
    return { ...this.roster.told, isRecorded };
  }

  #changed(members: readonly MemberRecord[]): void {
    const { config, directory } = this.#parts;
    config.names.learn(members);
    directory.keepMembers(this.#list);
    this.tellPeers();
    const own = members.find(({ memberId }) => memberId === this.#memberId);
    const leaver = directory.replaces;
    if (own?.role === 'voter' && !members.some(({ memberId }) => memberId === leaver)) {
      this.#joined.resolve();
    }
  }

  #look(): void {
    const { config, sessions, onFailure } = this.#parts;
    const isUnused = sessions.members === null && !this.#changes.hasRequests;
    const delayMs = isUnused ? config.timing.heartbeatMs : this.#changes.lookAfterMs;
    this.#timer = config.io.clock.setTimer(delayMs, () => {
      this.#look();
      this.#changes.look();
      this.relay.keepOnly(this.#leader);
      if (!this.#isMoving && this.#hasMoved()) this.#recordAddress().catch(onFailure);
    });
  }

  #hasMoved(): boolean {
    const { config, sessions } = this.#parts;
    const own = sessions.members?.members.find(({ memberId }) => memberId === this.#memberId);
    const isDialable = config.address.port !== 0 && !isAnyHost(config.address.host);
    return own !== undefined && isDialable && own.peerUrls[0] !== urlOf(config.address);
  }

  async #recordAddress(): Promise<void> {
    const { address, io, timing } = this.#parts.config;
    this.#isMoving = true;
    const peerUrls = [urlOf(address)];
    const reply = await this.relay.request({ type: 'update', memberId: this.#memberId, peerUrls });
    if (reply?.type === 'refused') {
      const message = "the cluster has not recorded this member's new address; trying again";
      this.#gate.warn('address', message, { reason: reply.reason });
    }
    await sleep(io.clock, timing.electionTimeoutMs, this.#stopping.signal);
    this.#isMoving = false;
  }

  /** False if no leader confirmed that the local records are current. */
  #isCurrent(): Promise<boolean> {
    const { replica } = this.#parts;
    return new Promise((resolve) =>
      replica.readBarrier(({ type }) => resolve(type === 'confirmed')),
    );
  }

  #outcomeOf(question: Question): Outcome {
    const outcomes = this.#outcomes;
    const known = outcomes.get(question.id);
    if (known !== undefined) return known;
    if (outcomes.size >= EMBED_LIMITS.questionsMax) {
      const finished = [...outcomes].find(([, outcome]) => outcome !== PENDING);
      if (finished === undefined) return FAILED;
      outcomes.delete(finished[0]);
    }
    outcomes.set(question.id, PENDING);
    this.#workOn(question).then((end) => outcomes.set(question.id, end), this.#parts.onFailure);
    return PENDING;
  }

  async #workOn({ request }: Question): Promise<Outcome> {
    const { name, address } = this.#parts.config;
    if (request === null) {
      return (await this.#isCurrent()) ? { progress: 'done', reply: null } : FAILED;
    }
    if (address.port === 0) {
      const text = `${name} has port 0: restart it with a port that others can call`;
      return { progress: 'done', reply: { type: 'refused', reason: 'invalidUrls', text } };
    }
    const reply = await this.relay.request(request);
    return reply === null ? FAILED : { progress: 'done', reply };
  }

  async #remove(name: string, call: Call, ended: AbortSignal): Promise<void> {
    const { io, timing, names } = this.#parts.config;
    const pause = (): Promise<void> => sleep(io.clock, timing.heartbeatMs, ended);
    while (!ended.aborted && !(await this.#isCurrent())) await pause();
    const leavers = this.roster.members.filter((member) => member.name === name);
    if (leavers.length === 0) {
      const text = `there is no member ${quoted(name)}, only ${namesOf(this.roster.members)}`;
      throw new ReplicaError('REFUSED', `removeMember: ${text}`);
    }
    const patienceMs = io.clock.nowMs() + timing.requestTimeoutMs;
    let outcome: ReplicaError['outcome'] = 'notApplied';
    // This member goes last, because it stops then.
    const isOwn = ({ memberId }: MemberRecord): number => Number(memberId === this.#memberId);
    for (const { memberId } of leavers.toSorted((a, b) => isOwn(a) - isOwn(b))) {
      if (memberId === this.#memberId) this.#ownRemovals.add(call);
      const isThere = (): boolean => this.roster.members.some((each) => each.memberId === memberId);
      for (; !ended.aborted && isThere(); await pause()) {
        call.isSent = true;
        const reply = await this.relay.request({ type: 'remove', memberId });
        if (reply?.type !== 'refused') outcome = 'unknown';
        if (reply?.type !== 'refused' || reply.reason === 'notFound') continue;
        const mayPass = reply.reason === 'unhealthy' || reply.reason === 'changing';
        if (mayPass && io.clock.nowMs() < patienceMs) continue;
        const message = `removeMember: ${name} stays: ${names.inText(reply.text)}`;
        throw new ReplicaError('REFUSED', message, { outcome });
      }
    }
  }
}
