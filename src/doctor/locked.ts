import { advise, sentence } from '../advice/index.ts';
import {
  type Examination,
  isSuspended,
  keptNameOf,
  listed,
  type Present,
  type Problem,
  type Stray,
} from './examination.ts';

/** Whether a member runs at this endpoint, and only the missing leader keeps a login out. */
export function isLocked({ metrics }: Stray): boolean {
  return metrics?.value('quorate_server_has_leader') === 0;
}

/** Up to 0.4.0, a password needs a leader. Without one, only a member's metrics can be read. */
export function lockedMembers({ strays, present }: Examination): readonly Problem[] {
  const locked = strays.filter(isLocked);
  const suspended = locked.filter(isSuspended).map(({ endpoint }): Problem => {
    const words = { names: endpoint, name: keptNameOf(present) };
    return {
      kind: 'two-lives',
      members: [],
      text: `The member at ${endpoint} began a new cluster, but an older one lists it.`,
      next: `To keep the older cluster, ${advise('dropLife', words)}.`,
    };
  });
  return suspended.length > 0 ? suspended : withoutLeader(locked, present);
}

function withoutLeader(locked: readonly Stray[], present: readonly Present[]): readonly Problem[] {
  if (locked.length === 0) return [];
  const names = listed(locked.map(({ endpoint }) => endpoint));
  const text =
    `${locked.length === 1 ? 'A member runs' : 'Members run'} at ${names} without a leader, so ` +
    'no password can be checked there. A login by certificate needs no leader.';
  if (present.some(({ status }) => status.leader !== null)) {
    const drop = advise('dropLife', { names, name: keptNameOf(present) });
    const next = `The cluster with a leader does not list them. If it is the right one, ${drop}.`;
    return [{ kind: 'wrong-endpoint', members: [], text, next }];
  }
  const hasMoved = locked.some(
    ({ metrics }) => metrics?.value('quorate_peer_url_unrecorded') === 1,
  );
  const next = [
    ...(hasMoved ? [`If peer addresses have changed, ${advise('listAddresses', {})}.`] : []),
    sentence(advise('startMember', { name: 'each missing member' })),
    'Only if the data of the majority is lost,',
    `${advise('repair', { name: 'a survivor' })}.`,
  ];
  return [{ kind: 'no-leader', members: [], text, next: next.join(' ') }];
}
