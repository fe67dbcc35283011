import { KvError, type MemberStatus } from '../../client/index.ts';

/** Connections per member, after which a random choice has almost surely reached each. */
export const TRIES_PER_MEMBER = 10;
/** An endpoint that leads to one member this often in a row is no balancer. */
const SAME_MEMBER_MAX = 8;
/** Each failure may take a whole timeout. */
const FAILURES_MAX = 2;

/** The other members that answer where `first` did. Each call of `ask` makes a new connection. */
export async function othersBehind(
  first: MemberStatus,
  members: number,
  ask: () => Promise<MemberStatus>,
): Promise<MemberStatus[]> {
  const others = new Map<bigint, MemberStatus>();
  let failures = 0;
  for (let tries = 0; others.size < members - 1 && failures < FAILURES_MAX; tries++) {
    if (tries >= (others.size === 0 ? SAME_MEMBER_MAX : members * TRIES_PER_MEMBER)) break;
    try {
      const status = await ask();
      if (status.memberId !== first.memberId) others.set(status.memberId, status);
    } catch (error) {
      if (!(error instanceof KvError)) throw error;
      failures++;
    }
  }
  return [...others.values()];
}
