import { KvError } from '../../api/index.ts';
import type { Clerk } from '../../client/index.ts';
import { grouped, withoutTimeout } from '../../work/index.ts';
import { type Keys, type Located, orderOf } from '../format/index.ts';
import { MOVED_JOBS_MAX } from './batches.ts';
import { QUEUE_LIMITS } from './limits.ts';

/*
 * A job that a handler adds is one level deeper than that handler's job. Its order ends with this
 * depth, so a read of keys shows it. The depth follows the unique part, and changes no position.
 */

const DEPTH_MAX = 35;
/** From this depth on, a job that adds its own successor is taken for a loop. */
const LOOP_DEPTH = 3;
/** The space that a row's key and fields take beside its data. A job has two, with its status. */
export const ROW_BYTES = 300;

type Reader = { readonly clerk: Clerk; readonly keys: Keys; readonly signal: AbortSignal };

/**
 * The keys of a queue's jobs with the highest precedence, by state. A job that is running or due
 * soon counts as `begun`, and any other delayed one as `distant`.
 */
export type Foremost = Readonly<
  Record<'ready' | 'begun' | 'lined' | 'distant', string | undefined>
>;

/** The space that a job with these data takes. */
export function bytesOfJob(json = ''): number {
  return 2 * ROW_BYTES + Buffer.byteLength(json);
}

/** The depth of a job's key or order; 0 if no handler has added the job. */
export function depthOf(key: string): number {
  return key.at(-2) === '-' ? Number.parseInt(key.slice(-1), 36) || 0 : 0;
}

/** The depth of a job, which for children goes on beyond `DEPTH_MAX`. */
export function generationOf({ entry, job }: Located): number {
  return job.parent?.depth ?? depthOf(entry.key);
}

/**
 * The field `parent.depth` for a child of this job; undefined while the child's order shows it.
 * @throws KvError INVALID_ARGUMENT for a child that would be too deep.
 */
export function storedDepthBelow(parent: Located): number | undefined {
  const depth = generationOf(parent) + 1;
  if (depth > QUEUE_LIMITS.childDepthMax) {
    const said = `child jobs may be nested at most ${grouped(QUEUE_LIMITS.childDepthMax)} deep`;
    const why = "Without the option queue, child and fanOut add to their parent's queue";
    const advice = 'For a long loop, let each job add its successor with add';
    throw new KvError('INVALID_ARGUMENT', `${said}. ${why}. ${advice}`);
  }
  return depth > DEPTH_MAX ? depth : undefined;
}

/** The end of the order of a job that the job with this key or order adds. */
export function suffixBelow(key: string, isSuccessor: boolean): string {
  const depth = depthOf(key);
  const staysLevel = depth === DEPTH_MAX || (isSuccessor && depth >= LOOP_DEPTH);
  return `-${(staysLevel ? depth : depth + 1).toString(36)}`;
}

/** Sorts keys of jobs as they get scarce room: deeper ones first, then in the queue's order. */
export function byPrecedence(a: string, b: string): number {
  const [first, second] = [orderOf(a), orderOf(b)];
  return depthOf(b) - depthOf(a) || Number(first > second) - Number(first < second);
}

/** The first and the last keys of a folder of jobs, ascending. Deep jobs are usually the last. */
export async function endsOf({ clerk, keys, signal }: Reader, prefix: string): Promise<string[]> {
  const limit = MOVED_JOBS_MAX;
  const found = new Set<string>();
  const read = async (descending: boolean, to?: string): Promise<void> => {
    const options = { ...withoutTimeout(signal), keysOnly: true, limit, descending };
    for await (const { key } of clerk.scan({ prefix, ...(to && { to }) }, options)) found.add(key);
  };
  await read(false);
  const [first = ''] = found;
  // Jobs with a priority have an end of their own.
  const hasRanks = prefix === keys.ready && first < `${prefix}0`;
  if (found.size === limit) await Promise.all([read(true), hasRanks && read(true, `${prefix}0`)]);
  return [...found].sort();
}

/** It looks only at the ends of each folder. */
export async function foremostOf(reader: Reader, soonMs: number): Promise<Foremost> {
  const { keys } = reader;
  const folders = [keys.ready, keys.taken, keys.later, keys.lines];
  const ends = await Promise.all(folders.map((each) => endsOf(reader, each)));
  const all = ends.flat().sort(byPrecedence);
  const firstIn = (prefix: string) => all.find((key) => key.startsWith(prefix));
  const soon = keys.dueAt(Date.now() + soonMs);
  const isDueSoon = (key: string): boolean => key.startsWith(keys.later) && key < soon;
  return {
    ready: firstIn(keys.ready),
    begun: all.find((key) => key.startsWith(keys.taken) || isDueSoon(key)),
    lined: firstIn(keys.lines),
    distant: firstIn(keys.later),
  };
}
