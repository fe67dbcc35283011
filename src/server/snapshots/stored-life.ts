import { silentLog, systemDisk } from '../../io/index.ts';
import type { ClusterLife } from '../../kv/index.ts';
import { lmdbEngines, StoreError } from '../../store/index.ts';
import { hasState, namesIn, readMembership } from '../membership/members-file.ts';
import { MemberState } from '../state/state.ts';
import { RESTORE_MARK } from './restore-folder.ts';

/** The contents of a data directory. An `unusable` state must first be fetched or rebuilt. */
export type StoredLife =
  | { readonly type: 'empty' | 'unusable' }
  | { readonly type: 'data'; readonly life: ClusterLife | null };

/** Reads the life of a stopped member. @throws DiskError, StoreError */
export async function readStoredLife(directory: string): Promise<StoredLife> {
  const disk = systemDisk;
  const isUnfinished = (await namesIn(disk, directory)).includes(RESTORE_MARK);
  const stored = isUnfinished ? null : await readMembership(disk, directory);
  if (stored === null) return { type: 'empty' };
  if (!(await hasState(disk, directory))) return { type: 'unusable' };
  const { clusterId, noted } = stored;
  try {
    const place = { disk, directory, log: silentLog, engines: lmdbEngines() };
    const state = await MemberState.open({ ...place, clusterId });
    const { life } = state.machine;
    const isJoining = state.durable.index === 0 && noted?.firstVoters !== undefined;
    await state.close();
    return isJoining ? { type: 'unusable' } : { type: 'data', life };
  } catch (error) {
    if (error instanceof StoreError && error.code === 'CORRUPT') return { type: 'unusable' };
    throw error;
  }
}
