import { ACCESS_BUGS } from './access.ts';
import type { Bug } from './bug.ts';
import { CALL_BUGS } from './calls.ts';
import { CHUNK_BUGS } from './chunks.ts';
import { CLOCK_BUGS } from './clocks.ts';
import { DISK_BUGS } from './disk.ts';
import { FORWARDING_BUGS } from './forwarding.ts';
import { FOUNDER_BUGS } from './founders.ts';
import { INSIDE_BUGS } from './inside.ts';
import { LIFE_BUGS } from './lives.ts';
import { LOSS_BUGS } from './losses.ts';
import { MACHINE_BUGS } from './machine.ts';
import { MEMBER_BUGS } from './members.ts';
import { MESSAGE_BUGS } from './messages.ts';
import { PART_BUGS } from './parts.ts';
import { QUEUE_BUGS } from './queues.ts';
import { RAFT_BUGS } from './raft.ts';
import { RESOURCE_BUGS } from './resources.ts';
import { CLIENT_BUGS, SERVICE_BUGS } from './service.ts';
import { SLOWNESS_BUGS } from './slowness.ts';
import { SNAPSHOT_BUGS } from './snapshots.ts';
import { SPACE_BUGS } from './space.ts';
import { STEP_BUGS } from './steps.ts';
import { WATCH_BUGS } from './watches.ts';

export type { Bug } from './bug.ts';

/** Everything that the simulator must find. */
export const BUGS: readonly Bug[] = [
  ...DISK_BUGS,
  ...MESSAGE_BUGS,
  ...RAFT_BUGS,
  ...MEMBER_BUGS,
  ...INSIDE_BUGS,
  ...SNAPSHOT_BUGS,
  ...LOSS_BUGS,
  ...PART_BUGS,
  ...LIFE_BUGS,
  ...FOUNDER_BUGS,
  ...MACHINE_BUGS,
  ...STEP_BUGS,
  ...QUEUE_BUGS,
  ...FORWARDING_BUGS,
  ...SERVICE_BUGS,
  ...CLIENT_BUGS,
  ...CALL_BUGS,
  ...WATCH_BUGS,
  ...ACCESS_BUGS,
  ...SPACE_BUGS,
  ...CHUNK_BUGS,
  ...SLOWNESS_BUGS,
  ...RESOURCE_BUGS,
  ...CLOCK_BUGS,
];
