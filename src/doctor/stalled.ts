import { type Examination, listed, type Present, type Problem, type Stray } from './examination.ts';

const NEXT =
  'Start any voter that is down. If one is catching up, wait, because a restart of the ' +
  "leader begins its snapshot again. Otherwise check the voters' disks and links.";

const NEXT_FOR_DISK =
  'Check that disk (`iostat -x 5`, `dmesg`). If the write does not end, the member stops by ' +
  'itself. Start it again once the disk works, or replace it.';

/** Whether this member leads, but its writes wait for a majority or for its own disk. */
export function isStalled({ status: { role, stalledMs, diskStalledMs } }: Present): boolean {
  return stalledMs !== undefined || (role === 'leader' && diskStalledMs !== undefined);
}

/** Whether a member with a leader runs at this endpoint, but took no login in time. */
export function isLoginStalled({ metrics, hasTimedOut }: Stray): boolean {
  return hasTimedOut === true && metrics?.value('quorate_server_has_leader') === 1;
}

/** Heartbeats and reads need no disk, so every member can be ready while no write commits. */
export function stalledWrites({ present, strays }: Examination): readonly Problem[] {
  const reported = present.flatMap(({ name, status: { stalledMs } }): Problem[] => {
    if (stalledMs === undefined) return [];
    const text =
      `Writes are stalled: the leader ${name} has waited ${Math.ceil(stalledMs / 1000)} s ` +
      'for a majority to store one.';
    return [{ kind: 'writes-stalled', members: [name], text, next: NEXT }];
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

/** A member that took no login still shows its metrics. */
export function stalledDisks({ present, strays }: Examination): readonly Problem[] {
  const waits = [
    ...present.map(({ name, status }) => {
      return { name, members: [name], seconds: (status.diskStalledMs ?? 0) / 1000 };
    }),
    ...strays.filter(isLoginStalled).map(({ endpoint: name, metrics }) => {
      return { name, members: [], seconds: metrics?.value('quorate_disk_stalled_seconds') ?? 0 };
    }),
  ];
  return waits
    .filter(({ seconds }) => seconds > 0)
    .map(({ name, members, seconds }) => ({
      kind: 'disk-stalled',
      members,
      text:
        `The disk of ${name} is stalled: a write to it has waited ${Math.ceil(seconds)} s. ` +
        'Calls at that member may be slow, or fail.',
      next: NEXT_FOR_DISK,
    }));
}
