import { isDeepStrictEqual } from 'node:util';
import {
  planRepair,
  Repair,
  type RepairFacts,
  SnapshotError,
  shortRevision,
} from '../../server/internal.ts';
import { type RevisionFlags, revisionChangeOf } from '../admin/new-revision.ts';
import type { ReplayFlags } from '../backup/archive-flags.ts';
import { callOptions } from '../client-command.ts';
import { confirm } from '../confirm.ts';
import { CliError, EXIT, type ExitCode, oneLine, usageError } from '../exit.ts';
import type { Host } from '../host.ts';
import { isTerminal } from '../password-input.ts';
import { gatherSettings } from '../serve/gather-settings.ts';
import type { ServeArguments } from '../serve/serve-arguments.ts';
import { serverOptions } from '../serve/server-options.ts';
import { startFailure } from '../serve/start-failure.ts';
import { backupReader } from './backup-file.ts';
import { copiesText } from './copies-text.ts';
import { doneText } from './next-steps.ts';
import { planText } from './plan-text.ts';
import type { Telling } from './telling.ts';
import { unitEnvironment } from './unit-environment.ts';

export interface RepairFlags extends ReplayFlags, RevisionFlags {
  readonly dryRun?: true;
  readonly yes?: true;
  readonly backup?: string;
  readonly from?: string;
  readonly restore?: string;
  readonly stopped?: string;
  /** The command is `recover`. */
  readonly choosesOwn: boolean;
  readonly timeout: string;
  readonly environmentFile?: string;
}

export async function repair(
  command: ServeArguments,
  flags: RepairFlags,
  host: Host,
): Promise<ExitCode> {
  for (const name of ['backup', 'from', 'restore'] as const) {
    if (flags[name] === '')
      throw usageError(`--${name}: is empty; give it a value or leave it out`);
  }
  const { timeoutMs, signal } = callOptions(flags, host);
  const { environment, cacheDir } = await unitEnvironment(command.texts, flags, host);
  const resolved = await gatherSettings(
    { texts: command.texts, problems: command.problems, keepsDataDir: true },
    { environment, signal },
  );
  for (const warning of resolved.warnings) host.err(`warning: ${warning}`);
  const settings = serverOptions(resolved.settings);
  const { backup: archive } = flags;
  const backup = archive === undefined ? null : backupReader(archive, flags, host);
  const stopped = flags.stopped?.split(',').map((name) => name.trim());
  const options = { settings, timeoutMs, signal, cacheDir, backup, stopped };
  try {
    const opened = await Repair.open(options);
    const telling = { archive, settings };
    return await mend(opened, telling, { flags, host }).finally(() => opened.close());
  } catch (error) {
    if (signal.aborted) return EXIT.interrupted;
    if (error instanceof SnapshotError) throw new CliError(EXIT.failed, oneLine(error.message));
    throw startFailure(error, resolved);
  } finally {
    await backup?.close();
  }
}

async function mend(
  opened: Repair,
  given: Pick<Telling, 'archive' | 'settings'>,
  { flags: written, host }: { readonly flags: RepairFlags; readonly host: Host },
): Promise<ExitCode> {
  const facts = await opened.examine(written);
  const flags =
    written.choosesOwn && !mayHaveNewerBackup(facts, written)
      ? { ...written, from: facts.name }
      : written;
  const plan = planRepair(facts, flags);
  const beginsLife = plan.type === 'recover' || plan.type === 'restore';
  // A refusal of --short-revision comes before the question, and the time is that of the answer.
  const raise = () =>
    revisionChangeOf(beginsLife ? flags : {}, {
      kept: revisionOf(facts, plan),
      highest: highestRevision(facts),
      short: shortRevision(0, Date.now()),
      isHeld: given.settings.holdFeatureLevel === true,
    });
  const revision = raise().change;
  const telling = { ...given, facts, choice: flags, revision };
  await host.out(`${copiesText(facts, given.archive)}\n${planText(plan, telling)}`);
  if (plan.type === 'blocked') return EXIT.failed;
  const isUncompared = mayHaveNewerBackup(facts, flags) && flags.backup === undefined;
  if (beginsLife && isUncompared && (flags.from ?? flags.restore) === undefined) {
    const without = `run 'quorate repair --from ${oneLine(facts.name)}' to do without it`;
    const said = `the continuous backup may be newer, so nothing was changed: add --backup ARCHIVE`;
    throw new CliError(EXIT.failed, `${said}, or ${without}`);
  }
  if (plan.type === 'nothing' || flags.dryRun) return EXIT.ok;
  if (!flags.yes) {
    if (!isTerminal(host.stdin)) {
      throw usageError('--yes: is needed without a terminal; nothing was changed');
    }
    if (!(await confirm('Go ahead?', host))) throw new CliError(EXIT.failed, 'nothing was changed');
  }
  // The question or a large backup may have taken minutes, in which members may have returned.
  if (!flags.yes || facts.files.length > 0) {
    const now = planRepair({ ...facts, ...(await opened.askAround()) }, flags);
    if (now.type !== plan.type || (now.type !== 'refill' && !isDeepStrictEqual(now, plan))) {
      const said = 'the other members have changed meanwhile, so nothing was changed: run it again';
      throw new CliError(EXIT.failed, said);
    }
  }
  const repaired = await opened
    .carryOut(plan, facts, raise().bump)
    .catch(async (error: unknown) => {
      const kept = await opened.keptText();
      if (kept !== null) host.err(kept);
      throw error;
    });
  await host.out(doneText(plan, repaired, telling));
  return EXIT.ok;
}

/** The backup of a copy belongs to its original, which still runs. */
function mayHaveNewerBackup({ own, self }: RepairFacts, flags: RepairFlags): boolean {
  if (flags.backup !== undefined) return true;
  return own.type === 'copy' && own.copy.expectsBackup && self?.answer.type !== 'report';
}

/** The revision of the data that continue; 0 for a file of etcd. */
function revisionOf(
  { own, files }: RepairFacts,
  plan: { readonly type: string; readonly path?: string },
): number {
  if (plan.path === undefined) return own.type === 'copy' ? own.copy.revision : 0;
  const { content } = files.find(({ path }) => path === plan.path) ?? {};
  return typeof content === 'object' ? content.revision : 0;
}

function highestRevision({ own, self, peers, files }: RepairFacts): number {
  const answers = [self, ...peers].map((peer) => peer?.answer);
  return Math.max(
    own.type === 'copy' ? own.copy.revision : 0,
    ...answers.map((answer) => (answer?.type === 'report' ? (answer.report.revision ?? 0) : 0)),
    ...files.map(({ content }) => (typeof content === 'object' ? content.revision : 0)),
  );
}
