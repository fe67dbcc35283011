import type { Command } from 'commander';
import type { Clerk } from '../../client/index.ts';
import { clerkStore, recipeOf, whileHeld } from '../../undo/index.ts';
import { showProgress } from '../admin/snapshot-progress.ts';
import { openTarget, type Target } from '../admin/snapshot-target.ts';
import { argumentBytes } from '../bytes-input.ts';
import { type CallOptions, callOptions, clientCommand, read } from '../client-command.ts';
import { CliError, EXIT, usageError } from '../exit.ts';
import {
  expectFolder,
  FORMATS,
  type FormatName,
  formatOf,
  formatOption,
} from '../formats/index.ts';
import { FORMAT_LIMITS } from '../formats/limits.ts';
import type { Host } from '../host.ts';
import { type Extent, scanExtent } from './export-scan.ts';
import { type PastFlags, pastRevision, withPast } from './past.ts';
import { counted, safeJson } from './shown.ts';

const EXAMPLES = `
jsonl holds any bytes. json, yaml and env hold text, and name the keys without the prefix.

Examples:
  quorate export "" all.jsonl
  quorate export config/ config.yaml --at 1h
  quorate export old/ --with-ttl | quorate import - new/
  quorate export user/ | gzip > users.jsonl.gz`;

/** Text is gathered up to this length before it is written. */
const CHUNK_LENGTH = 64 * 1024;
const KNOWN_LEASES_MAX = 10_000;

interface ExportFlags extends PastFlags {
  readonly format?: FormatName;
  readonly withTtl?: true;
  readonly force?: true;
}

interface Job {
  readonly clerk: Clerk;
  readonly calls: CallOptions;
  readonly extent: Extent;
  readonly format: FormatName;
  readonly withTtl: boolean;
  readonly warn: (said: string) => void;
  readonly target: Pick<Target, 'write' | 'isStandardOutput'>;
}

/** `quorate export PREFIX [FILE]`. */
export function makeCommand(host: Host): Command {
  return withPast(clientCommand('export', 'Writes the keys of a prefix, all at one revision.'))
    .argument('<prefix>', '"" for all keys')
    .argument('[file]', 'default: standard output')
    .addOption(formatOption())
    .option('--with-ttl', 'also keys with a lease, and the time that they have left; only jsonl')
    .option('--force', 'replace the file if it exists')
    .addHelpText('after', EXAMPLES)
    .action((prefix: string, file: string | undefined, flags: ExportFlags) =>
      exportTo(prefix, file ?? '-', flags, host),
    );
}

async function exportTo(given: string, file: string, flags: ExportFlags, host: Host) {
  const prefix = argumentBytes('prefix', given);
  const [format, withTtl] = [formatOf(file, flags.format), flags.withTtl === true];
  if (format !== 'jsonl') expectFolder(given);
  if (format !== 'jsonl' && withTtl) throw usageError('--with-ttl: needs --format jsonl');
  if (/\.(gz|zst|xz|bz2|zip)$/i.test(file)) {
    throw usageError('export does not compress; use quorate export PREFIX | gzip > FILE');
  }
  const past = await pastRevision(flags, host);
  const opening = { ...callOptions(flags, host), host, force: flags.force === true };
  const isOutput = file === '-' || file === '/dev/stdout';
  const target = isOutput ? standardOutput(host) : await openTarget(file, opening);
  const { revision, keys, skipped, ofRecipes, bytes } = await read(flags, host, (clerk, calls) =>
    whileHeld(clerkStore(clerk, calls), past, async () => {
      const at = past === null ? calls : { ...calls, revision: past };
      const found = await clerk.range({ prefix }, { ...at, countOnly: true });
      const extent = { prefix, revision: past ?? found.revision, count: found.count };
      const warn = (said: string): void => host.err(`note: ${said}`);
      const written = await write({ clerk, calls, extent, format, withTtl, target, warn });
      await target.finish();
      return { ...extent, ...written };
    }),
  ).catch(async (error: unknown) => {
    await target.discard();
    if (!(error instanceof CliError)) throw error;
    const code = host.signal.aborted ? EXIT.interrupted : error.exitCode;
    throw new CliError(code, `${error.message} (the export is not complete)`, { cause: error });
  });
  if (keys + skipped === 0 && isOutput && /\.(jsonl?|ya?ml|env)$/i.test(given)) {
    host.err('note: the first argument is a prefix; for all keys, use quorate export "" FILE');
  }
  if (skipped > 0) {
    const why = withTtl
      ? 'whose lease has ended'
      : 'with a lease or a time to live; to copy or rename all keys, add --with-ttl';
    host.err(`note: skipped ${counted(skipped, 'key')} ${why}`);
  }
  if (ofRecipes > 0 && !withTtl) {
    const said = `the export lacks ${counted(ofRecipes, 'record')} of finished work (once or jobs)`;
    const risk = 'so that work can run again on a copy';
    host.err(`warning: ${said}, ${risk}; export with --with-ttl before you delete these keys`);
  }
  if (format !== 'jsonl' && bytes > FORMAT_LIMITS.fileBytesMax[format]) {
    host.err(`note: quorate import reads no ${format} of this size; use jsonl for that`);
  }
  const said =
    flags.writeOut === 'simple'
      ? `Exported ${counted(keys, 'key')} at revision ${revision}.`
      : safeJson({ revision, keys, skipped });
  if (target.isStandardOutput) host.err(said);
  else await host.out(`${said}\n`);
}

/** Unlike a snapshot, an export may go to a terminal. */
function standardOutput(host: Host): Omit<Target, 'leftover'> {
  return {
    isStandardOutput: true,
    async write(data) {
      if (!(await host.out(data))) throw new CliError(EXIT.failed, 'standard output was closed');
    },
    finish: async () => {},
    discard: async () => {},
  };
}

/** `ofRecipes` counts the skipped keys that keep finished work from running again. */
async function write(
  job: Job,
): Promise<Record<'keys' | 'skipped' | 'ofRecipes' | 'bytes', number>> {
  const { clerk, calls, extent, target } = job;
  const writer = FORMATS[job.format].writer({ ...extent, warn: job.warn });
  const progress = target.isStandardOutput ? null : showProgress('exporting');
  const ttlOf = leaseTimes(job);
  const done = { keys: 0, skipped: 0, ofRecipes: 0, bytes: 0 };
  let text = writer.begin;
  const flush = async (): Promise<void> => {
    const data = Buffer.from(text);
    text = '';
    await target.write(data);
    done.bytes += data.length;
    progress?.update(done.bytes, (done.bytes * extent.count) / (done.keys + done.skipped || 1));
  };
  try {
    for await (const { key, value, lease } of scanExtent(clerk, extent, calls)) {
      const ttlMs = lease === undefined ? null : await ttlOf(lease);
      if (lease !== undefined && ttlMs === null) {
        done.skipped++;
        const kind = recipeOf({ key, value })?.kind;
        if (kind === 'answer' || kind === 'id') done.ofRecipes++;
        continue;
      }
      done.keys++;
      text += writer.add({ key, value, ttlMs });
      if (text.length >= CHUNK_LENGTH) await flush();
    }
    text += writer.end(done.keys);
    await flush();
    return done;
  } finally {
    progress?.stop();
  }
}

/** Finds the milliseconds that a lease has left. Null leaves its keys out. */
function leaseTimes({ clerk, calls, withTtl }: Job): (lease: bigint) => Promise<number | null> {
  const known = new Map<bigint, number>();
  return async (lease) => {
    if (!withTtl) return null;
    if (!known.has(lease)) {
      if (known.size === KNOWN_LEASES_MAX) known.clear();
      known.set(lease, (await clerk.leases.timeToLive(lease, calls))?.remainingMs ?? 0);
    }
    return known.get(lease) || null;
  };
}
