import { asError, assert } from '../../lib/index.ts';
import {
  ConfigError,
  forceNewCluster,
  type OpenMemberOptions,
  openStoredSurvivor,
  readMembership,
  readNote,
} from '../../server/internal.ts';
import { tracedLog } from '../oracles/utterances.ts';
import type { Recovery } from '../plan.ts';
import { Violation } from '../violation.ts';
import { Holdings } from './holdings.ts';
import { optionsOf } from './member-links.ts';
import type { Machine, MemberParts } from './member-parts.ts';
import { settlingClock } from './process.ts';
import { openDevice } from './sim-disk.ts';
import type { SimMember } from './sim-member.ts';

const ENDS_WITHIN_MS = 60_000;

export type RecoveryEnd = 'recovered' | 'unchanged' | 'refused' | 'powerCut';

/** Runs the production recovery in a process of its own, on the disk of a member that is down. */
export async function runRecovery(
  { member, machine, kind }: { member: SimMember; machine: Machine; kind: Recovery },
  parts: MemberParts,
): Promise<RecoveryEnd> {
  const { world } = parts;
  const { id, name, place, dataDir, device, stateDevice } = member;
  const process = world.process(`${member.label}.${kind}`, { offsetMs: 0, rate: 1 });
  const ends: (RecoveryEnd | Error)[] = [];
  const onCrashAtStep = (): void => {
    process.kill();
    device.afterPowerCut(0.5);
    ends.push('powerCut');
  };
  const holdings = new Holdings();
  const unwatched = { onDurable() {}, onRename() {}, onRemove() {} };
  const onOpen = (what: string) => holdings.hold(what);
  const disk = openDevice(world, device, process, { ...unwatched, onOpen, onCrashAtStep });
  const clock = settlingClock(process, world, () => true);
  const io = { clock, disk, random: process.random, log: tracedLog(process, parts, () => {}) };
  const engines = stateDevice.open(process, onCrashAtStep);
  const { note } = machine;
  const own = { host: { id, name, place, process }, holdings, note, dataDir, io, engines };
  const work = async (): Promise<RecoveryEnd> => {
    const options = optionsOf({ ...own, opening: undefined }, parts);
    if (!(await recover(kind, dataDir, options))) return 'unchanged';
    note.replace(await readNote(disk, dataDir));
    return 'recovered';
  };
  world.movePromises();
  work().then(
    (end) => ends.push(end),
    (error: unknown) => ends.push(error instanceof ConfigError ? 'refused' : asError(error)),
  );
  await world.run(ENDS_WITHIN_MS, () => ends.length > 0);
  process.kill();
  device.afterKill();
  device.heal();
  const [end = new Error('it hangs')] = ends;
  if (end instanceof Error) throw new Violation('a survivor can be recovered', end.message);
  return end;
}

/** False if the membership is unchanged. */
async function recover(
  kind: Recovery,
  dataDir: string,
  options: OpenMemberOptions,
): Promise<boolean> {
  const openSurvivor = async () => {
    const stored = await readMembership(options.io.disk, dataDir);
    assert(stored !== null, 'the survivor has no data');
    return await openStoredSurvivor({ ...options, dataDir, stored, written: new Date(0) });
  };
  if (kind === 'forceNewCluster') {
    const config = { voters: [], ...options.config };
    return await forceNewCluster({ ...options, config, openSurvivor, signal: undefined });
  }
  const opened = await openSurvivor();
  await opened.recover({ revisionBump: 'auto' });
  await opened.close();
  return true;
}
