import type { MemberRecord, MemberRefusal, MemberRequest } from '../api/index.ts';
import { type Address, RepeatGate, sleep } from '../io/index.ts';
import type { MemberId } from '../raft/index.ts';
import { addSelf, isAttempt, isNameTaken, type Newcomer } from '../server/shared.ts';
import { type Config, refusal } from './options.ts';
import { PATIENCE_MS } from './peers.ts';
import { addressTextOf, namesOf, type Place, recordOf, urlOf } from './place.ts';
import { type Answer, encodeQuestion } from './questions.ts';
import { ask, lookAround, type Seeker } from './seek.ts';

/** Between two questions about pending work. */
const POLL_MS = 25;
/** These refusals end when other members start, connect or are upgraded. */
const PASSING: readonly MemberRefusal[] = ['changing', 'unhealthy', 'levelTooLow'];
/** These may come from an earlier request that was delayed, so they count only when they repeat. */
const OUTDATED: readonly MemberRefusal[] = ['notFound', 'idTaken', 'urlTaken', 'nameTaken'];
const OUTDATED_MAX = 3;

/** The place that a cluster has given to a newcomer. */
export interface Joined {
  readonly place: Place;
  /** The member that leaves when the newcomer votes. */
  readonly replaces: MemberId | null;
}

/** An attempt that may succeed later. */
class Setback extends Error {
  readonly isOutdated: boolean;

  constructor(message: string, isOutdated = false) {
    super(message);
    this.isOutdated = isOutdated;
  }
}

/**
 * Asks the running members to add this one under a new id. It waits until they can.
 * @throws ConfigError, the signal's reason, or a system error such as EADDRINUSE.
 */
export async function joinCluster(seeker: Seeker): Promise<Joined> {
  const { config, network, signal } = seeker;
  const { clock } = config.io;
  const gate = new RepeatGate(config.log, clock);
  const startMs = clock.nowMs();
  // This shows that the member can listen, and that no member still runs at its address.
  const listener = await network.listen(config.listen, (connection) => connection.destroy());
  try {
    for (let round = 0, outdated = 0; ; round++) {
      signal?.throwIfAborted();
      try {
        return await attempt(seeker, round);
      } catch (error) {
        if (!(error instanceof Setback)) throw error;
        if (error.isOutdated && ++outdated === OUTDATED_MAX) throw notAdded(config, error.message);
        if (clock.nowMs() - startMs >= PATIENCE_MS) {
          gate.warn(error.message, `the start waits to join the cluster: ${error.message}`, {});
        }
      }
      await sleep(clock, config.timing.heartbeatMs, signal);
    }
  } finally {
    await listener.close();
  }
}

async function attempt(seeker: Seeker, round: number): Promise<Joined> {
  const { config } = seeker;
  const contacts = await lookAround(seeker);
  const contact = contacts[round % contacts.length];
  if (contact === undefined) {
    throw new Setback('no address in members answers, or the members run an older build');
  }
  const { list } = await askUntilDone(seeker, contact.address, null);
  const newcomer = newcomerOf(config, list.members);
  let replaces: MemberId | null = null;
  const added = await addSelf(newcomer, async (request) => {
    if (request.type === 'add') replaces = request.replaces;
    const { reply } = await askUntilDone(seeker, contact.address, request);
    if (reply === null) throw new Setback('the cluster gave no reply');
    if (reply.type === 'changed') return reply.memberId;
    const isOutdated = OUTDATED.includes(reply.reason);
    if (isOutdated || PASSING.includes(reply.reason)) throw new Setback(reply.text, isOutdated);
    throw notAdded(config, reply.text);
  });
  const others = list.members.filter((each) => !isAttempt(each, config.name, newcomer.peerUrls));
  const members = [...others, recordOf(config, added)];
  config.log.info('joining: added to the cluster; its state comes next');
  return { place: { ...list, members, memberId: added.memberId, isRecorded: true }, replaces };
}

async function askUntilDone(
  seeker: Seeker,
  address: Address,
  request: MemberRequest | null,
): Promise<Answer> {
  const { clock, random } = seeker.config.io;
  const question = encodeQuestion({ id: Buffer.from(random.bytes(8)).readBigUInt64BE(), request });
  for (let delayMs = POLL_MS; ; delayMs += POLL_MS) {
    const answer = await ask(seeker, address, question);
    seeker.signal?.throwIfAborted();
    if (answer === null) throw new Setback('a member has stopped answering');
    if (answer.progress === 'failed') throw new Setback('the members have no leader');
    if (answer.progress === 'done') return answer;
    await sleep(clock, delayMs, seeker.signal);
  }
}

/** @throws ConfigError if the options do not let this member into that cluster. */
function newcomerOf(config: Config, members: readonly MemberRecord[]): Newcomer {
  const { name, replace, mayJoin } = config;
  const peerUrls = [urlOf(config.address)];
  const others = members.filter((member) => !isAttempt(member, name, peerUrls));
  const wasAdded = others.length < members.length;
  // A voter of this name and address has lost its directory, and takes its own place.
  const lost = others.find((each) => each.name === name && each.peerUrls[0] === peerUrls[0]);
  const replaces = lost ?? others.find((member) => member.name === replace) ?? null;
  const newcomer = { name, peerUrls, members, replaces };
  const namesake = others.find((member) => member.name === name && member !== replaces);
  if (namesake !== undefined && isNameTaken(newcomer)) {
    throw refusal(
      `the cluster has a member ${name} at ${addressTextOf(namesake)}: choose another name, ` +
        `or give replace: '${name}' to take its place`,
    );
  }
  if (replaces !== null || wasAdded) return newcomer;
  if (replace !== null) {
    const advice = 'correct it, or give join: true in its place';
    throw refusal(`replace is '${replace}', but the members are ${namesOf(others)}: ${advice}`);
  }
  if (mayJoin) return newcomer;
  throw refusal(`a cluster of ${namesOf(others)} runs without ${name}: give join: true to add it`);
}

function notAdded({ name, names }: Config, reason: string): Error {
  return refusal(`${name} was not added: ${names.inText(reason)}`);
}
