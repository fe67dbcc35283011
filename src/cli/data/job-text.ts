import type {
  JobDetails,
  ListedJob,
  QueueReport,
  TimelineEntry,
} from '../../recipes/queue/index.ts';
import { brief, safeJson, shown } from './shown.ts';

/* Queues and jobs as `quorate queue` prints them. No text of a job can act on the terminal. */

const COUNTS = ['ready', 'waiting', 'delayed', 'running', 'failed', 'workers'] as const;
const LISTED = ['id', 'group', 'priority', 'added', 'due', 'failed', 'attempts', 'runs', 'sleep'];
const WAITS = ['waits for', 'retries step'];
const DUE = { step: 'next attempt at', sleep: 'until', event: 'times out at' } as const;

export function queuesText(queues: readonly (QueueReport & { readonly name: string })[]): string {
  const rows = queues.map((row) => [
    word(row.name),
    ...COUNTS.map((name) => `${row[name]}`),
    row.oldestMs === null ? '-' : ageText(row.oldestMs),
    [...(row.isPaused ? ['paused'] : []), ...row.troubles].join(', ') || 'well',
  ]);
  return table([['queue', ...COUNTS, 'oldest', 'condition'], ...rows]);
}

/** Omits the columns that no job fills. */
export function jobsText(jobs: readonly ListedJob[]): string {
  const rows = jobs.map((job) => factsOf(job, (text) => brief(Buffer.from(text))));
  const titles = [...LISTED, ...WAITS, 'ended', 'data', 'result', 'error'].filter((at) =>
    rows.some((row) => row[at]),
  );
  return table([titles, ...rows.map((row) => titles.map((title) => row[title] || '-'))]);
}

export function jobText(job: JobDetails): string {
  const { worker, progress, stack } = job;
  const facts = { ...factsOf(job, word), worker: worker && word(worker), progress: json(progress) };
  const rows = Object.entries(facts).flatMap(([title, fact]) => (fact ? [[title, fact]] : []));
  const lines = stack?.split('\n').filter((line) => line.trim() !== '') ?? [];
  const frames = lines.map((line, at) => [at === 0 ? 'stack' : '', word(line.trim())]);
  const titles = ['time', 'kind', 'name', 'state', 'attempts', 'took', 'outcome'];
  const timeline = job.timeline.length === 0 ? [] : [titles, ...job.timeline.flatMap(rowsOfEntry)];
  return [rows, timeline, frames].map(table).filter(Boolean).join('\n');
}

/** A row for the entry, and one for each of its errors. */
function rowsOfEntry(entry: TimelineEntry): string[][] {
  const { kind, name, state, attempts, startedAt, endedAt, errors } = entry;
  const tookMs = endedAt && Math.max(0, endedAt.getTime() - startedAt.getTime());
  const took = tookMs === null ? '-' : tookMs < 1_000 ? `${tookMs}ms` : ageText(tookMs);
  const told = [
    state === 'timedOut' ? 'timed out' : word(state),
    kind === 'step' ? json(attempts) : '-',
  ];
  return [
    [`${startedAt.toJSON()}`, word(kind), word(name), ...told, took, outcomeOf(entry)],
    ...errors.map(({ at, message }) => [`${at.toJSON()}`, '', '', 'error', '', '', word(message)]),
  ];
}

function outcomeOf({ kind, state, dueAt, value, isValueOmitted }: TimelineEntry): string {
  if (isValueOmitted) return '(too large to keep)';
  if (state !== 'waiting' && state !== 'retrying') return json(value);
  return dueAt === null ? '' : `${DUE[kind]} ${dueAt.toJSON()}`;
}

function factsOf(
  job: ListedJob,
  long: (text: string) => string,
): Record<string, string | null | undefined> {
  // As JSON, a string would be quoted twice.
  const value = (given: unknown): string | null =>
    given === undefined ? null : long(typeof given === 'string' ? given : json(given));
  return {
    id: word(job.id),
    state: job.state,
    group: job.group && word(job.group),
    priority: job.priority?.toString(),
    added: job.addedAt?.toJSON(),
    due: job.dueAt?.toJSON(),
    failed: job.failedAt?.toJSON(),
    ended: job.endedAt?.toJSON(),
    attempts: json(job.attempts),
    runs: json(job.runs),
    sleep: job.sleep && word(job.sleep),
    'waits for': job.waitsFor.map(word).join(', '),
    'retries step': job.retryingStep && word(job.retryingStep),
    data: value(job.data),
    result: value(job.result),
    error: job.error && long(job.error),
  };
}

/** The same fields with names like `added_at`. The application's own data keep their names. */
export function snakeCased(fields: object): object {
  const renamed = (name: string): string => name.replace(/[A-Z]/g, '_$&').toLowerCase();
  return Object.fromEntries(Object.entries(fields).map(([name, value]) => [renamed(name), value]));
}

function json(value: unknown): string {
  return value === undefined ? '' : safeJson(value);
}

function ageText(ms: number): string {
  if (ms < 120_000) return `${Math.floor(ms / 1_000)}s`;
  return ms < 7_200_000 ? `${Math.floor(ms / 60_000)}m` : `${Math.floor(ms / 3_600_000)}h`;
}

export function word(text: string): string {
  return shown(Buffer.from(text));
}

export function table(rows: readonly (readonly string[])[]): string {
  const widthOf = (at: number): number =>
    rows.reduce((most, row) => Math.max(most, row[at]?.length ?? 0), 0);
  const widths = rows[0]?.map((_, at) => widthOf(at)) ?? [];
  const lines = rows.map((row) => row.map((cell, at) => cell.padEnd(widths[at] ?? 0)).join('  '));
  return lines.map((line) => `${line.trimEnd()}\n`).join('');
}
