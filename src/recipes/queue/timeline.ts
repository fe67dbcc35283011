import type { CallOptions } from '../../client/index.ts';
import {
  checkpointOf,
  type Keys,
  type Located,
  NEVER_MS,
  orderOf,
  SECTIONS,
  type Section,
  type StoredCheckpoint,
  type StoredEntry,
  type StoredHistory,
} from '../format/index.ts';
import { QUEUE_LIMITS } from './limits.ts';
import { everyKey, type QueueStore } from './lookup.ts';

/** A step, a sleep or an event of a job. A step appears when its first attempt has ended. */
export interface TimelineEntry {
  readonly kind: 'step' | 'sleep' | 'event';
  readonly name: string;
  /** `unread`: the event has arrived, and the handler has not seen it yet. */
  readonly state: 'done' | 'failed' | 'retrying' | 'waiting' | 'timedOut' | 'unread';
  readonly startedAt: Date;
  readonly endedAt: Date | null;
  /** The end of a sleep, the timeout of a wait, or the start of a step's next attempt. */
  readonly dueAt: Date | null;
  /** The attempts of a step that have ended since the last `retry`. */
  readonly attempts: number;
  /** The last five failed attempts, oldest first, and the stack of the last one. */
  readonly errors: readonly { readonly at: Date; readonly message: string }[];
  readonly stack: string | null;
  readonly value: unknown;
  /** True if the value was left out, because the job's values are too large together. */
  readonly isValueOmitted: boolean;
}

type Row = StoredCheckpoint & { readonly createRevision: number; readonly isValueOmitted?: true };

/** The rows of one job, by section and name. */
export type JobRows = Readonly<Record<Section, Map<string, Row>>>;

export async function readRows(
  store: QueueStore,
  keys: Keys,
  { id, order }: { readonly id: string; readonly order: string },
  options: CallOptions & { readonly revision?: number },
): Promise<JobRows> {
  const rows: JobRows = {
    events: new Map(),
    retries: new Map(),
    waits: new Map(),
    steps: new Map(),
  };
  const [stem, sections] = [
    keys.checkpointsOf(id, null) + order,
    Object.keys(SECTIONS) as Section[],
  ];
  let eventBytes = 0;
  for await (const entry of everyKey(store, stem, options)) {
    const section = sections.find((each) => entry.key.startsWith(SECTIONS[each], stem.length));
    if (section === undefined) continue;
    const row = { ...checkpointOf(keys, entry), createRevision: entry.createRevision };
    if (section === 'events') eventBytes += entry.value.length;
    const fits = section !== 'events' || eventBytes <= QUEUE_LIMITS.checkpointBytesMax;
    rows[section].set(
      entry.key.slice(stem.length + SECTIONS[section].length),
      fits ? row : withoutValue(row),
    );
  }
  return rows;
}

/** In the order of their first writes. */
export function timelineOf({ events, retries, waits, steps }: JobRows): StoredEntry[] {
  const found: [Row, StoredEntry][] = [];
  for (const [name, first] of new Map([...steps, ...retries])) {
    const row = steps.get(name);
    const isSleep = row?.dueMs !== undefined;
    found.push([first, isSleep ? waitEntry('sleep', name, row) : stepEntry(name, first, row)]);
  }
  for (const [name, row] of new Map([...events, ...waits])) {
    const [entry, event] = [waitEntry('event', name, row), events.get(name)];
    if (row.isOver === true || event === undefined || event.isTimeout === true)
      found.push([row, entry]);
    else {
      const unread = { ...entry, state: 'unread', value: event.value } as const;
      found.push([row, event.isValueOmitted ? { ...unread, isValueOmitted: true } : unread]);
    }
  }
  found.sort(([a, x], [b, y]) => a.createRevision - b.createRevision || x.startedMs - y.startedMs);
  return found.map(([, entry]) => entry);
}

function stepEntry(name: string, first: Row, outcome: Row | undefined): StoredEntry {
  const { attempts = 0, errors, stack, dueMs, atMs, startedMs = atMs } = first;
  const entry = { kind: 'step', name, startedMs, errors, stack } as const;
  if (outcome === undefined) return { ...entry, state: 'retrying', attempts, dueMs };
  const { atMs: endedMs, caught, value } = outcome;
  if (caught === undefined)
    return { ...entry, state: 'done', endedMs, attempts: attempts + 1, value };
  const last = errors ?? [{ atMs: endedMs, message: String(caught['message']) }];
  return { ...entry, state: 'failed', endedMs, attempts: Math.max(attempts, 1), errors: last };
}

function waitEntry(kind: 'sleep' | 'event', name: string, row: Row): StoredEntry {
  const {
    atMs: startedMs,
    dueMs,
    isOver,
    isTimeout,
    endedMs = isOver ? dueMs : undefined,
    value,
  } = row;
  const state = isTimeout ? 'timedOut' : isOver ? 'done' : 'waiting';
  return {
    kind,
    name,
    state,
    startedMs,
    endedMs,
    dueMs: dueMs === NEVER_MS ? undefined : dueMs,
    value,
  };
}

export function shownEntry(entry: StoredEntry): TimelineEntry {
  const {
    kind,
    name,
    state,
    attempts = 0,
    errors = [],
    stack = null,
    value,
    isValueOmitted = false,
  } = entry;
  const dateOf = (ms: number | undefined): Date | null => (ms === undefined ? null : new Date(ms));
  return {
    kind,
    name,
    state,
    startedAt: new Date(entry.startedMs),
    endedAt: dateOf(entry.endedMs),
    dueAt: dateOf(entry.dueMs),
    attempts,
    errors: errors.map(({ atMs, message }) => ({ at: new Date(atMs), message })),
    stack,
    value,
    isValueOmitted,
  };
}

/** The record that `keepHistory` keeps. `store` is null for a job that has no rows. */
export async function readHistory(
  store: QueueStore | null,
  keys: Keys,
  { entry, job }: Located,
  calls: CallOptions,
): Promise<StoredHistory> {
  const order = orderOf(entry.key);
  const timeline =
    store === null ? [] : timelineOf(await readRows(store, keys, { id: job.id, order }, calls));
  return { job, order, endedMs: Date.now(), timeline: fitted(timeline) };
}

/** The history is part of one value. The largest entries lose their details, then the oldest go. */
function fitted(timeline: readonly StoredEntry[]): StoredEntry[] {
  const sizeOf = (entry: StoredEntry): number => Buffer.byteLength(JSON.stringify(entry));
  const sized = timeline.map((entry) => ({ entry, bytes: sizeOf(entry) }));
  let excess = sized.reduce((sum, { bytes }) => sum + bytes, -QUEUE_LIMITS.valueBytesMax);
  for (const each of sized.toSorted((a, b) => b.bytes - a.bytes)) {
    if (excess <= 0) break;
    each.entry = {
      ...withoutValue(each.entry),
      stack: undefined,
      errors: each.entry.errors?.slice(-1),
    };
    excess -= each.bytes - sizeOf(each.entry);
  }
  const kept: StoredEntry[] = [];
  for (const { entry } of sized) {
    if (excess > 0) excess -= sizeOf(entry);
    else kept.push(entry);
  }
  return kept;
}

function withoutValue<T extends { readonly value?: unknown }>(row: T): T {
  return row.value === undefined ? row : { ...row, value: undefined, isValueOmitted: true };
}
