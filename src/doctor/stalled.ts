import { type Examination, listed, type Present, type Problem, type Stray } from './examination.ts';

const NEXT =
  'Start any voter that is down. If one is catching up, wait, because a restart of the ' +
  "leader begins its snapshot again. Otherwise check the voters' disks and links.";

/** Whether this member leads, but no majority stores its writes in time. */
export function isStalled({ status }: Present): boolean {
  return status.stalledMs !== undefined;
}

/** Whether a member with a leader runs at this endpoint, but took no login in time. */
export function isLoginStalled({ metrics, hasTimedOut }: Stray): boolean {
  return hasTimedOut === true && metrics?.value('quorate_server_has_leader') === 1;
}

/** Heartbeats and reads need no disk, so every member can be ready while no write commits. */
export function stalledWrites({ present, strays }: Examination): readonly Problem[] {
  const reported = present.filter(isStalled).map(({ name, status: { stalledMs = 0 } }): Problem => {
    const text =
      `Writes are stalled: the leader ${name} has waited ${Math.ceil(stalledMs / 1000)} s ` +
      'for a majority to store one.';
    return { kind: 'writes-stalled', members: [name], text, next: NEXT };
  });
  const waiting = strays.filter(isLoginStalled);
  return waiting.length === 0 ? reported : [...reported, stalledLogins(waiting)];
}

function stalledLogins(strays: readonly Stray[]): Problem {
  const isCertain = strays.some(
    ({ metrics }) => (metrics?.value('quorate_writes_stalled_seconds') ?? 0) > 0,
  );
  const text =
    `Writes ${isCertain ? 'are' : 'may be'} stalled: there is a leader, but the login timed out ` +
    `at ${listed(strays.map(({ endpoint }) => endpoint))}. A login by certificate needs no write.`;
  return { kind: 'writes-stalled', members: [], text, next: NEXT };
}
