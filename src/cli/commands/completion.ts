import { Argument, Command } from 'commander';
import { oneLine } from '../exit.ts';
import type { Host } from '../host.ts';
import { type CommandWords, SCRIPTS, type Values } from './completion-scripts.ts';

const EXAMPLES = `
Examples:
  eval "$(quorate completion bash)"     in ~/.bashrc
  eval "$(quorate completion zsh)"      in ~/.zshrc, after compinit
  quorate completion fish > ~/.config/fish/completions/quorate.fish`;

/** Placeholders that stand for a path. */
const PATH = /^(file|dir|path|history)$/i;

/** `quorate completion SHELL`. */
export function makeCommand(host: Host): Command {
  const command = new Command('completion');
  return command
    .description('Prints a script that completes commands and flags in a shell.')
    .addArgument(new Argument('<shell>', 'the shell').choices(Object.keys(SCRIPTS)))
    .addHelpText('after', EXAMPLES)
    .action(async (shell: keyof typeof SCRIPTS) => {
      await host.out(SCRIPTS[shell](wordsOf(command.parent ?? command, [])));
    });
}

/** The words that the help shows, for a command and all commands below it. */
function wordsOf(command: Command, parents: readonly string[]): CommandWords[] {
  const help = command.createHelp();
  const path = [...parents, command.name()];
  const children = help.visibleCommands(command);
  const flags = help.visibleOptions(command).map((option) => ({
    names: [option.short, option.long].filter((name) => name !== undefined),
    help: oneLine(option.description),
    values: option.required ? valuesOf(/<(\w+)/.exec(option.flags)?.[1], option.argChoices) : null,
  }));
  const commands = children.map((child) => ({
    name: child.name(),
    aliases: child.aliases(),
    help: oneLine(help.subcommandDescription(child)),
  }));
  const [first] = command.registeredArguments;
  const values = valuesOf(first?.name(), first?.argChoices);
  const own = { id: path.join('_'), commands, flags, values };
  return [own, ...children.flatMap((child) => wordsOf(child, path))];
}

function valuesOf(placeholder = '', choices: readonly string[] = []): Values {
  return PATH.test(placeholder) ? 'paths' : choices;
}
