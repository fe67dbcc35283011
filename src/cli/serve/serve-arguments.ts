import { Command, type ParseOptionsResult } from 'commander';
import { suggest } from '../../lib/index.ts';
import { didYouMean } from '../hints.ts';
import type { Texts } from '../serve-settings.ts';
import { namesOf, SETTING_NAMES } from '../setting-names.ts';

/** A command that accepts every argument, so that all mistakes can be reported together. */
export class ServeArguments extends Command {
  /** The last word, if it is a flag that needs a value. */
  #openFlag: string | null = null;

  constructor(name: string) {
    super(name);
    this.allowUnknownOption().allowExcessArguments();
  }

  override parseOptions(argv: string[]): ParseOptionsResult {
    const open = this.options.find(({ long, required }) => required && long === argv.at(-1));
    if (open === undefined) return super.parseOptions(argv);
    const result = super.parseOptions([...argv, '']);
    if (this.getOptionValue(open.attributeName()) === '') {
      this.setOptionValue(open.attributeName(), undefined);
      this.#openFlag = `--${open.name()}`;
    }
    return result;
  }

  /** The texts of flags, by the names that were written. */
  get texts(): Texts {
    const texts = this.options.map((option) => [
      option.name(),
      this.getOptionValue(option.attributeName()),
    ]);
    return Object.fromEntries(texts.filter(([, text]) => typeof text === 'string'));
  }

  /** One line for each word that is no flag of `serve`, nor the value of one. */
  get problems(): readonly string[] {
    const unknown = unknownWords(this.args);
    return this.#openFlag === null ? unknown : [...unknown, `${this.#openFlag}: needs a value`];
  }
}

/** etcd's subcommands. */
const PROGRAMS: readonly string[] = ['gateway', 'grpc-proxy'];

function unknownWords(words: readonly string[]): string[] {
  const known = SETTING_NAMES.flatMap((name) => namesOf(name).map((each) => `--${each}`));
  const problems: string[] = [];
  let isValue = false;
  for (const word of words) {
    if (word.startsWith('-')) {
      const [flag = ''] = word.split('=');
      problems.push(`unknown flag '${flag}'${didYouMean(suggest(flag, known))}`);
      isValue = flag === word;
      continue;
    }
    if (!isValue && word !== '') problems.push(noValue(word));
    isValue = false;
  }
  return problems;
}

function noValue(word: string): string {
  return PROGRAMS.includes(word)
    ? `'${word}' is another program of etcd's: clients reach the members of this one directly`
    : `'${word}' is not the value of a flag; write --FLAG=VALUE`;
}
