import type { Command } from 'commander';
import { type WriteFlags, write, writeCommand } from '../client-command.ts';
import { usageError } from '../exit.ts';
import type { Host } from '../host.ts';
import { formatResult } from '../output.ts';

const EXAMPLES = `
Current values stay. Revisions before the given one can no longer be read.
The space is freed bit by bit afterwards.

Examples:
  quorate compact 12345`;

/** `quorate compact REVISION`. */
export function makeCommand(host: Host): Command {
  return writeCommand('compact', 'Forgets the history before a revision.')
    .alias('compaction')
    .argument('<revision>', 'the oldest revision that stays readable')
    .addHelpText('after', EXAMPLES)
    .action(async (text: string, flags: WriteFlags) => {
      const revision = /^\d{1,16}$/.test(text) ? Number(text) : 0;
      if (revision < 1 || !Number.isSafeInteger(revision)) {
        throw usageError(`revision: '${text}' is not a whole number from 1`);
      }
      await write(flags, host, async (clerk, options) => {
        const outcome = await clerk.compact(revision, options);
        return formatResult({ type: 'compact', ...outcome }, flags.writeOut);
      });
    });
}
