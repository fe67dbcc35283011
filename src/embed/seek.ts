import { type Address, onAbort, sleep } from '../io/index.ts';
import { MemberRemovedError, OtherVotersError } from '../server/shared.ts';
import { askMembers } from '../transport/index.ts';
import type { Config } from './options.ts';
import { askFloorTerm, type Peers } from './peers.ts';
import type { MemberList } from './place.ts';
import { type Answer, decodeListAnswer } from './questions.ts';

/** A member answers at once, so only a dead link takes this long. */
const ANSWERS_WITHIN_MS_MIN = 1_000;

export interface Seeker extends Peers {
  readonly signal: AbortSignal | undefined;
}

/** A member that has answered. */
export interface Contact {
  readonly address: Address;
  readonly list: MemberList;
}

/** Null if no replica of this build answers there. */
export async function ask(
  { config, network, signal }: Seeker,
  address: Address,
  question?: Uint8Array,
): Promise<Answer | null> {
  const timeoutMs = Math.max(ANSWERS_WITHIN_MS_MIN, 2 * config.timing.electionTimeoutMs);
  const hangUp = new AbortController();
  const unwatch = signal && onAbort(signal, () => hangUp.abort());
  try {
    const asking = { network, clock: config.io.clock, address, timeoutMs, signal: hangUp.signal };
    const answer = decodeListAnswer(await askMembers({ ...asking, ...(question && { question }) }));
    config.names.learn(answer.list.members);
    return answer;
  } catch (error) {
    config.log.debug('no member list', { ...address, error: String(error) });
    return null;
  } finally {
    unwatch?.();
  }
}

/** Asks all other members of the option `members`. A stranger at one of their ports is left out. */
export async function lookAround(seeker: Seeker): Promise<Contact[]> {
  const { name: own, members } = seeker.config;
  const others = members.filter(({ name }) => name !== own);
  const answers = await Promise.all(others.map(({ address }) => ask(seeker, address)));
  return others.flatMap(({ name, address }, i) => {
    const list = answers[i]?.list;
    return list?.members.some((member) => member.name === name) ? [{ address, list }] : [];
  });
}

/**
 * Finds out whether an empty member may start as the founder that its options describe. Returns its
 * floor term (see `askFloorTerm`), or `join` if the cluster has other members than those.
 */
export async function seekAsFounder(
  seeker: Seeker,
  beforeFounding: () => void,
): Promise<number | null | 'join'> {
  const { config, signal } = seeker;
  const differs = async (stop: AbortSignal | undefined): Promise<boolean> =>
    (await lookAround({ ...seeker, signal: stop })).some(({ list }) => isChanged(list, config));
  if (await differs(signal)) return 'join';
  beforeFounding();
  // A cluster with other founders refuses the links of `askFloorTerm`, so the looking goes on.
  const ending = new AbortController();
  const unwatch = signal && onAbort(signal, () => ending.abort(signal.reason));
  if (signal?.aborted === true) ending.abort(signal.reason);
  const looking = (async () => {
    while (!ending.signal.aborted) {
      await sleep(config.io.clock, config.timing.electionTimeoutMs, ending.signal);
      if (ending.signal.aborted || !(await differs(ending.signal))) continue;
      ending.abort(new OtherVotersError(null));
    }
  })();
  try {
    return await askFloorTerm(seeker, ending.signal);
  } catch (error) {
    if (error instanceof OtherVotersError || error instanceof MemberRemovedError) return 'join';
    throw error;
  } finally {
    unwatch?.();
    ending.abort();
    await looking;
  }
}

function isChanged({ isRecorded, clusterId }: MemberList, { founding }: Config): boolean {
  return isRecorded || clusterId !== founding.clusterId;
}
