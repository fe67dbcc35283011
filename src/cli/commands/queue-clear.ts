import {
  Access,
  CLEARED_STATES,
  type ClearedState,
  clearJobs,
  Keys,
  unchangedSince,
} from '../../jobs/index.ts';
import { suggest } from '../../lib/index.ts';
import { print } from '../client-command.ts';
import { confirm } from '../confirm.ts';
import { word } from '../data/job-text.ts';
import { counted } from '../data/shown.ts';
import { CliError, EXIT, usageError } from '../exit.ts';
import { didYouMean } from '../hints.ts';
import type { Host } from '../host.ts';
import { isTerminal } from '../password-input.ts';
import { inDoubt, inQueue, type QueueFlags } from './queue-call.ts';

const PENDING = ['ready', 'waiting', 'delayed'] as const;
const REMARKS: Partial<Record<ClearedState, string>> = {
  delayed: ' (also begun jobs that sleep, or wait for an event or a child)',
  done: ' (their ids can then run again)',
};

/** `quorate queue clear`. @throws CliError unless the operator agrees. */
export async function clearQueue(
  call: { name: string; flags: QueueFlags & { readonly yes?: true }; host: Host },
  words: readonly string[],
): Promise<void> {
  const { name, flags, host } = call;
  const states = words.length === 0 ? PENDING : [...new Set(words.map(stateOf))];
  const cleared = await inQueue(call, async (jobs, calls, clerk) => {
    const keys = new Keys(name);
    const { revision } = await new Access(clerk, keys, calls).look();
    const counts = await jobs.counts({ ...calls, withDone: states.some((at) => at === 'done') });
    const chosen = flags.yes ? states : states.filter((state) => counts[state] !== 0);
    if (!flags.yes && chosen.length > 0) {
      const parts = chosen.map(
        (state) => counted(counts[state] ?? 0, `${state} job`) + (REMARKS[state] ?? ''),
      );
      const risk = `in ${word(name)}, this deletes ${parts.join(', ')}`;
      if (!isTerminal(host.stdin)) throw usageError(`${risk}; add --yes if you want that`);
      const rest = 'Running jobs, schedules and children in other queues stay.';
      if (!(await confirm(`Careful: ${risk}. ${rest} Go on?`, host)))
        throw new CliError(EXIT.failed, 'nothing was changed');
    }
    if (chosen.length === 0) return 0;
    const store = flags.yes ? clerk : unchangedSince(clerk, keys, revision);
    return await clearJobs(store, keys, states, calls).catch(inDoubt);
  });
  await print(flags, host, { text: `${counted(cleared, 'job')} cleared\n`, value: { cleared } });
}

function stateOf(given: string): ClearedState {
  const state = CLEARED_STATES.find((each) => each === given);
  if (state !== undefined) return state;
  const hint = ['running', 'active'].includes(given)
    ? '; queue cancel ends a running job'
    : didYouMean(suggest(given, CLEARED_STATES, [['completed', 'done']]));
  throw usageError(`the state must be one of ${CLEARED_STATES.join(', ')}${hint}`);
}
