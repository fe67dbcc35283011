import { Command } from 'commander';
import { KvError } from '../../api/index.ts';
import type { Clerk } from '../../client/index.ts';
import {
  type FailedJob,
  type Queue,
  type QueueCounts,
  queue,
  queueNames,
} from '../../recipes/queue/index.ts';
import {
  type CallOptions,
  type ClientFlags,
  clientCommand,
  positiveFlag,
  print,
  quoted,
  read,
} from '../client-command.ts';
import { brief, counted, shown } from '../data/shown.ts';
import { CliError, EXIT, oneLine, usageError } from '../exit.ts';
import type { Host } from '../host.ts';

const HELP = `
These are the queues of the recipe "queue". Waiting jobs wait for an earlier job of their group.
Delayed jobs wait for their time, or for their next attempt.

Examples:
  quorate queue list
  quorate queue failed payments
  quorate queue retry payments order-7
  quorate queue retry payments --all --namespace shop/`;

const COUNTS = ['ready', 'waiting', 'delayed', 'running', 'failed', 'workers'] as const;
/** Failed jobs that are read at a time, and listed by default. */
const PAGE_JOBS = 100;

interface Flags extends ClientFlags {
  readonly namespace?: string;
  readonly limit?: string;
  readonly all?: true;
}

/** `quorate queue list|failed|retry|discard`. */
export function makeCommand(host: Host): Command {
  return new Command('queue')
    .description('Shows job queues, and retries their failed jobs.')
    .addCommand(listCommand(host), { isDefault: true })
    .addCommand(failedCommand(host))
    .addCommand(settleCommand(host, 'retry', 'Gives failed jobs new attempts.'))
    .addCommand(settleCommand(host, 'discard', 'Deletes failed jobs, and frees their ids.'))
    .addHelpText('after', HELP);
}

function queueCommand(name: string, description: string): Command {
  const about = 'the prefix that the application gives to clerk.within';
  return clientCommand(name, description).option('--namespace <PREFIX>', about);
}

function inNamespace<T>(
  flags: Flags,
  host: Host,
  run: (clerk: Clerk, calls: CallOptions) => Promise<T>,
): Promise<T> {
  return read(flags, host, (clerk, calls) => run(clerk.within(flags.namespace ?? ''), calls));
}

function listCommand(host: Host): Command {
  return queueCommand('list', 'Counts the jobs and workers of each queue.')
    .argument('[names...]', 'only these queues, which needs no right to the others')
    .action(async (names: string[], flags: Flags) => {
      const queues = await inNamespace(flags, host, async (clerk, calls) => {
        const rows: ({ name: string } & QueueCounts)[] = [];
        const firstKey = async (prefix: string, from: Uint8Array): Promise<Uint8Array | null> => {
          const options = { ...calls, as: 'bytes', keysOnly: true, limit: 1 } as const;
          for await (const { key } of clerk.scan({ prefix, from }, options)) return key;
          return null;
        };
        for await (const name of names.length > 0 ? names : queueNames(firstKey)) {
          rows.push({ name, ...(await queue(clerk, name).counts(calls)) });
        }
        return rows;
      });
      const cells = queues.map((row) => [word(row.name), ...COUNTS.map((name) => `${row[name]}`)]);
      const none = 'No queues. For those in a namespace, give --namespace PREFIX.\n';
      const text = queues.length === 0 ? none : table([['queue', ...COUNTS], ...cells]);
      await print(flags, host, { text, value: { queues } });
    });
}

function failedCommand(host: Host): Command {
  return queueCommand('failed', 'Lists failed jobs with their last error; -w json adds their data.')
    .argument('<name>', 'the queue')
    .option('--limit <N>', `list at most so many (default: ${PAGE_JOBS})`)
    .action(async (name: string, flags: Flags) => {
      const limit = positiveFlag('--limit', flags.limit) ?? PAGE_JOBS;
      const jobs: FailedJob[] = [];
      const more = await inNamespace(flags, host, async (clerk, calls) => {
        for await (const job of allFailed(queue(clerk, name), calls)) {
          if (jobs.length === limit) return true;
          jobs.push(job);
        }
        return false;
      });
      const cells = jobs.map(({ id, failedAt, attempts, error }) => [
        ...[word(id), failedAt.toISOString(), `${attempts}`],
        brief(Buffer.from(error), 200),
      ]);
      const rows = table([['id', 'failed at', 'attempts', 'error'], ...cells]);
      const rest = more ? 'More jobs have failed: raise --limit.\n' : '';
      const text = jobs.length === 0 ? `No failed jobs in ${word(name)}.\n` : `${rows}${rest}`;
      await print(flags, host, { text, value: { jobs: jobs.map(jobJson), more } });
    });
}

function settleCommand(host: Host, verb: 'retry' | 'discard', description: string): Command {
  return queueCommand(verb, description)
    .argument('<name>', 'the queue')
    .argument('[ids...]', 'the jobs')
    .option('--all', 'every failed job of the queue')
    .action(async (name: string, ids: string[], flags: Flags) => {
      if ((flags.all === true) === ids.length > 0) throw usageError('give either ids or --all');
      const missing: string[] = [];
      let count = 0;
      await inNamespace(flags, host, async (clerk, calls) => {
        const jobs = queue(clerk, name);
        const chosen = flags.all ? allFailed(jobs, calls) : [...new Set(ids)].map((id) => ({ id }));
        for await (const { id } of chosen) {
          if (await jobs[verb](id, calls).catch(inDoubt)) count++;
          else if (!flags.all) missing.push(quoted(id));
        }
      });
      const done = verb === 'retry' ? 'retried' : 'discarded';
      await print(flags, host, {
        text: `${counted(count, 'job')} ${done}\n`,
        value: { [done]: count },
      });
      if (missing.length === 0) return;
      const advice = `see quorate queue failed ${quoted(name)}`;
      throw new CliError(EXIT.failed, `not among the failed jobs: ${missing.join(' ')}; ${advice}`);
    });
}

/** Ids ascend, so a job that fails again meanwhile is not visited twice. */
async function* allFailed(jobs: Queue, calls: CallOptions): AsyncGenerator<FailedJob> {
  for (let from = {}; ; ) {
    const page = await jobs.failed({ ...calls, ...from, limit: PAGE_JOBS });
    yield* page;
    const last = page[PAGE_JOBS - 1];
    if (last === undefined) return;
    from = { after: last.id };
  }
}

function inDoubt(cause: unknown): never {
  if (!(cause instanceof KvError) || cause.outcome !== 'unknown') throw cause;
  const said = `${oneLine(cause.message)}; look at the failed jobs, and repeat it for the rest`;
  throw new CliError(EXIT.unknown, said, { cause });
}

function jobJson({ addedAt, failedAt, ...job }: FailedJob): object {
  return { ...job, added_at: addedAt, failed_at: failedAt };
}

function word(text: string): string {
  return shown(Buffer.from(text));
}

function table(rows: readonly (readonly string[])[]): string {
  const widthOf = (at: number): number =>
    rows.reduce((most, row) => Math.max(most, row[at]?.length ?? 0), 0);
  const widths = rows[0]?.map((_, at) => widthOf(at)) ?? [];
  const lines = rows.map((row) => row.map((cell, at) => cell.padEnd(widths[at] ?? 0)).join('  '));
  return lines.map((line) => `${line.trimEnd()}\n`).join('');
}
