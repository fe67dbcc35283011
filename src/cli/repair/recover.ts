import type { Command } from 'commander';
import type { ExitCode } from '../exit.ts';
import type { Host } from '../host.ts';
import { repairCommand } from './repair.ts';

const HELP = `
For the day when the majority of the members is lost for good. It is 'quorate repair --from NAME',
with the name of this directory's member. So it is refused while a majority runs, and it keeps the
earlier data. If the cluster has a continuous backup, give --backup, and the newer copy goes on.

Example:
  quorate recover --data-dir /var/lib/quorate`;

/** `quorate recover`. */
export function makeCommand(host: Host, finish: (code: ExitCode) => void): Command {
  return repairCommand({ name: 'recover', choosesOwn: true }, host, finish)
    .description('Makes a cluster of one out of a member that has lost the majority for good.')
    .addHelpText('after', HELP);
}
