import {
  fanOutOrder,
  jobOf,
  type RowIn,
  rowOf,
  STORED_NAMES_MAX,
  storedStatusOf,
} from '../format/index.ts';
import { type Access, PARALLEL_READS, SAMPLE_SIZE } from '../records/lookup.ts';

/*
 * If `send` has not woken a job, a worker does that (`run/wake-jobs.ts`). Until then, the event's
 * notice is the only sign. An event that no job awaits has a notice too.
 */

/** One examination of a queue. */
export interface Survey {
  readonly queue: Access;
  readonly nowMs: number;
  /** Runs a reader of stored data. Null if that data is unreadable and may be skipped. */
  readonly tolerate: <T>(read: () => T) => T | null;
}

/**
 * The arrival times of awaited events, one for each delayed job that is due after `nowMs`.
 * It examines only the first `SAMPLE_SIZE`.
 */
export async function wokenJobs({ queue, nowMs, tolerate }: Survey): Promise<number[]> {
  const { keys } = queue;
  const read = <T>(key: string, decode: (...given: Parameters<typeof jobOf>) => T) =>
    queue.read(key, (_, entry) => tolerate(() => decode(keys, entry)));
  const arrivalOf = async ([id, names]: [string, string[]]): Promise<number[]> => {
    const { order, dueMs = 0 } = (await read(keys.id(id), storedStatusOf)) ?? {};
    if (order === undefined || dueMs <= nowMs) return [];
    const { waitsFor = [] } = (await read(keys.dueAt(dueMs) + order, jobOf)) ?? {};
    for (const name of names) {
      const rowIn = <S extends 'waits' | 'events'>(section: S, of = order) =>
        read(keys.checkpointsOf(id, of, section) + name, rowOf<RowIn[S]>);
      if (!waitsFor.includes(name)) {
        // A job's own value has only the first names.
        const wait = waitsFor.length < STORED_NAMES_MAX ? null : await rowIn('waits');
        if (wait === null || wait.isOver === true) continue;
      }
      const event = (await rowIn('events')) ?? (await rowIn('events', fanOutOrder(order)));
      if (event !== null) return [event.atMs];
    }
    return [];
  };
  const namesById = new Map<string, string[]>();
  for await (const { key } of queue.scan(keys.notices, { keysOnly: true, limit: SAMPLE_SIZE })) {
    const id = keys.ownerOf(key);
    namesById.set(id, [...(namesById.get(id) ?? []), key.slice(keys.noticesOf(id).length)]);
  }
  const times: number[] = [];
  for (const rest = [...namesById]; rest.length > 0;)
    times.push(...(await Promise.all(rest.splice(0, PARALLEL_READS).map(arrivalOf))).flat());
  return times;
}
