import type { RevisionBump } from '../../kv/index.ts';
import { ConfigError } from '../../member/index.ts';
import { shortRevision } from '../membership/raised-revision.ts';
import type { ServerOptions } from '../settings/options.ts';
import type { RepairFacts } from './facts.ts';
import type { RepairPlan } from './plan.ts';

export interface RevisionFlags {
  readonly keepRevision?: boolean;
  readonly shortRevision?: boolean;
  readonly longRevision?: boolean;
}

export type RevisionChange = 'long' | 'short' | 'kept';

/** How a repair raises the revision of a new life at this moment. @throws ConfigError */
export function raiseOf(
  plan: RepairPlan,
  facts: RepairFacts,
  { settings, flags = {} }: { readonly settings: ServerOptions; readonly flags?: RevisionFlags },
): { readonly change: RevisionChange; readonly bump: RevisionBump } {
  if (flags.keepRevision) return { change: 'kept', bump: 0 };
  const kept = revisionOf(facts, plan);
  const short = shortRevision(0, Date.now());
  const floor = flags.shortRevision ? kept : highestRevision(facts);
  if (short !== null && !flags.longRevision && short > floor) {
    // The leader of a held feature level may know only long revisions.
    return { change: 'short', bump: settings.holdFeatureLevel === true ? short - kept : 'short' };
  }
  if (!flags.shortRevision) return { change: 'long', bump: 'auto' };
  const said = `revision ${kept} is too high for that, or the clock is wrong`;
  throw new ConfigError(`--short-revision: ${said}: set the clock, or leave the flag out`);
}

/** The revision of the data that continue; 0 for a file of etcd. */
function revisionOf({ own, files }: RepairFacts, plan: RepairPlan): number {
  if (plan.type !== 'restore') return own.type === 'copy' ? own.copy.revision : 0;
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
