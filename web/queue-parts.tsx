import type { VNode } from 'preact';
import { useContext, useEffect, useState } from 'preact/hooks';
import type { Base64, Cluster, JobState, QueueRow } from '../src/dashboard/protocol.ts';
import { Literal, Visit, When } from './parts.tsx';
import { count, duration, sentence, time } from './words.ts';

/* Parts that the views of queues and jobs share. */

const REFRESH_MS = 2_000;
/** A slow answer makes the pause longer, which bounds the member's work. */
const REST_FACTOR = 5;
const REFRESH_MS_MAX = 15_000;

export const STATES = {
  ready: { title: 'Ready', tone: '', about: 'These jobs wait for a free worker.' },
  waiting: {
    title: 'Waiting',
    tone: '',
    about: 'These jobs wait for earlier ones of their group.',
  },
  delayed: {
    title: 'Delayed',
    tone: 'warning',
    about: 'These jobs wait for their time, an event or a retry.',
  },
  running: { title: 'Running', tone: 'accent', about: 'A worker has taken these jobs.' },
  failed: { title: 'Failed', tone: 'critical', about: 'These jobs stay until you act on them.' },
  done: { title: 'Done', tone: 'well', about: 'These jobs keep their result for a limited time.' },
  cancelled: { title: 'Cancelled', tone: '', about: 'Only jobs with keepHistory are kept.' },
} as const;
export const COUNTED = ['ready', 'waiting', 'delayed', 'running', 'failed'] as const;
export const ENDED = ['done', 'cancelled'] as const;

export function hasEnded(state: JobState): state is (typeof ENDED)[number] {
  return ENDED.some((each) => each === state);
}

/** The part of the address after `#queues:`. An empty name or id means that none is open. */
export interface QueuePlace {
  /** The namespace. */
  readonly key: Base64;
  readonly name: string;
  readonly state: JobState;
  readonly id: string;
}

export function queueInAddress(): QueuePlace {
  const fields = new URLSearchParams(location.hash.slice('#queues:'.length));
  const [key = '', name = '', id = ''] = ['key', 'name', 'id'].map((at) => fields.get(at) ?? '');
  const state = [...COUNTED, ...ENDED].find((each) => each === fields.get('state'));
  const isKey = /^[A-Za-z\d+/]+={0,2}$/.test(key) && key.length % 4 === 0;
  return { key: isKey ? key : '', name, id, state: state ?? 'ready' };
}

export function addressOf(place: Partial<QueuePlace>): string {
  return `#queues:${new URLSearchParams(Object.entries(place).filter(([, text]) => text))}`;
}

/** Loads again and again, and at once if `round` changes. An earlier `id` is never shown. */
export function usePolled<T>(
  id: string,
  load: () => Promise<T>,
  round = 0,
): { value?: T; error?: string } {
  const [state, set] = useState<{ id: string; value?: T; error?: string }>({ id });
  useEffect(() => {
    let timer: number | undefined;
    let isWanted = true;
    const poll = async (): Promise<void> => {
      const startMs = performance.now();
      const next = await load().then(
        (value) => ({ value }),
        (error: unknown) => ({ error: sentence(error) }),
      );
      if (!isWanted) return;
      set({ id, ...next });
      const restMs = REST_FACTOR * (performance.now() - startMs);
      timer = setTimeout(poll, Math.min(Math.max(REFRESH_MS, restMs), REFRESH_MS_MAX));
    };
    void poll();
    return () => {
      isWanted = false;
      clearTimeout(timer);
    };
  }, [id, round]);
  return state.id === id ? state : {};
}

/** Text from an application. Null is shown as a dash. */
export function Text({ of, hasLines = false }: { of: string | null; hasLines?: boolean }): VNode {
  return <Literal bytes={new TextEncoder().encode(of ?? '–')} hasLines={hasLines} />;
}

/** A name in a table. Long texts in other columns do not squeeze it. */
export function Short({ of }: { of: string | null }): VNode {
  return (
    <span class="short">
      <Text of={of} />
    </span>
  );
}

/** The page learns the member's time only now and then, so a new job may seem to lie ahead. */
const AHEAD_MS = 5_000;

export function At({ ms, as = 'age' }: { ms: number | null; as?: 'age' | 'full' }): VNode {
  const { nowMs } = useContext(Visit);
  if (ms === null) return <span>–</span>;
  if (ms <= nowMs) return <When at={{ atMs: ms, withinMs: 0 }} as={as} />;
  const wait = ms - nowMs < AHEAD_MS ? 'now' : `in ${duration(ms - nowMs)}`;
  return <span title={time(ms)}>{as === 'full' ? `${wait} · ${time(ms)}` : wait}</span>;
}

export function Condition({ of: { isPaused, troubles } }: { of: QueueRow }): VNode {
  return (
    <span class="tools">
      {isPaused && <span class="badge accent">paused</span>}
      {troubles.map((trouble) => (
        <span key={trouble} class={`badge ${trouble === 'failed jobs' ? 'critical' : 'warning'}`}>
          {trouble}
        </span>
      ))}
      {!isPaused && troubles.length === 0 && <span class="badge well">well</span>}
    </span>
  );
}

export type OnFindings = (findings: Cluster['findings']) => void;

/** Tells the page's top line about the troubles of these queues. */
export function useFindings(rows: readonly QueueRow[] | undefined, report: OnFindings): void {
  const findings = rows && findingsOf(rows);
  useEffect(() => findings && report(findings), [JSON.stringify(findings)]);
}

function findingsOf(rows: readonly QueueRow[]): Cluster['findings'] {
  const jobs = (field: 'failed' | 'unattended'): string => {
    const total = rows.reduce((sum, row) => sum + row[field], 0);
    return total === 1 ? '1 job has' : `${count(total)} jobs have`;
  };
  const slow = rows.filter(({ troubles }) => troubles.includes('slow'));
  const oldest = duration(slow.reduce((most, row) => Math.max(most, row.oldestMs ?? 0), 0));
  const all = [
    ['no worker', `${jobs('unattended')} no worker.`, 'Start a worker for each marked queue.'],
    ['slow', `A job has waited for ${oldest}.`, 'Add workers, or look for handlers that hang.'],
    ['failed jobs', `${jobs('failed')} failed.`, 'Read the errors, then retry or discard.'],
    ['unreadable key', 'A queue has an unreadable key.', 'Its list of jobs names the key.'],
  ] as const;
  const found = all.filter(([kind]) => rows.some(({ troubles }) => troubles.includes(kind)));
  const joined = (at: 1 | 2): string => found.map((each) => each[at]).join(' ');
  return found.length === 0 ? [] : [{ text: joined(1), next: joined(2) }];
}
