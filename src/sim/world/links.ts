import type { Cluster } from './cluster.ts';
import type { SimMember } from './sim-member.ts';

/** The directed links between a member and all others. */
export function linksOf(
  { members }: Pick<Cluster, 'members'>,
  member: SimMember,
  which: 'outgoing' | 'incoming' | 'all',
): [SimMember, SimMember][] {
  const others = members.filter((other) => other !== member);
  const outgoing = others.map((other): [SimMember, SimMember] => [member, other]);
  const incoming = others.map((other): [SimMember, SimMember] => [other, member]);
  return [...(which === 'incoming' ? [] : outgoing), ...(which === 'outgoing' ? [] : incoming)];
}

type Link = readonly [from: Pick<SimMember, 'id'>, to: Pick<SimMember, 'id'>];

/** Cuts these links. The returned function restores them. */
export function cutLinks({ peers }: Pick<Cluster, 'peers'>, links: readonly Link[]): () => void {
  for (const [from, to] of links) peers.cut(from.id, to.id);
  return () => {
    for (const [from, to] of links) peers.restore(from.id, to.id);
  };
}
