import type { Command } from 'commander';
import { type CliError, oneLine, usageError } from './exit.ts';

/** The error for a missing or unknown subcommand. */
export function noSubcommand(self: Command): CliError {
  const [given] = self.args;
  const what = given === undefined ? 'needs a command' : `has no command '${oneLine(given)}'`;
  const names = self.commands.map((command) => command.name());
  const list = `${names.slice(0, -1).join(', ')} or ${names.at(-1)}`;
  return usageError(`${self.name()} ${what}: ${list}; see quorate ${self.name()} --help`);
}
