import { Option } from 'commander';
import { CARRIED_FOLDER, isOldValue, ownerKeyOf, placesOf } from '../../api/index.ts';
import { type Clerk, type Condition, KvError } from '../../client/index.ts';
import { parseKey } from '../../jobs/format/index.ts';
import {
  Access,
  convertQueue,
  explainUnconverted,
  isUnconverted,
  Keys,
  passesFor,
} from '../../jobs/index.ts';
import { equalBytes } from '../../lib/index.ts';
import { batchesOf, recipeOf } from '../../undo/index.ts';
import type { CallOptions } from '../client-command.ts';
import { CliError, EXIT, reasonOf } from '../exit.ts';
import type { Row } from '../formats/row.ts';
import { currentEntries } from './current.ts';
import { briefKey, safeJson } from './shown.ts';

export interface RecipeFlags {
  readonly recipes?: 'skip' | 'raw';
}

export function recipesOption(): Option {
  const help = 'keys of queues, once and schedules: leave them out, or write them like any key';
  return new Option('--recipes <MODE>', help).choices(['skip', 'raw']);
}

/** The rows that belong to recipes, or all others. */
export async function* rowsOf(
  kind: 'recipes' | 'others',
  rows: AsyncIterable<Row>,
): AsyncGenerator<Row> {
  for await (const row of rows) if ((recipeOf(row) === null) === (kind === 'others')) yield row;
}

/** The keys of the queue that has this row; null for any other row. */
function queueOf(row: Row): Keys | null {
  const recipe = recipeOf(row);
  return recipe !== null && 'root' in recipe ? new Keys(recipe.name, recipe.namespace) : null;
}

function textOf(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString();
}

/**
 * A file may fill an unused queue, also in several attempts. It must not mix with its other
 * keys, or replace a recipe's newer record. Returns the roots of the queues that it fills.
 * @throws CliError otherwise; KvError as a read.
 */
export async function checkRecipeRows(
  clerk: Clerk,
  rows: AsyncIterable<Row>,
  calls: CallOptions,
): Promise<string[]> {
  const equalKeys = new Map<string, number>();
  const filled = new Map<string, Keys>();
  for await (const batch of batchesOf(rowsOf('recipes', rows))) {
    const current = await currentEntries(
      clerk,
      batch.map(({ key }) => key),
      calls,
    );
    for (const [at, row] of batch.entries()) {
      const [keys, now] = [queueOf(row), current[at] ?? null];
      if (now !== null && !equalBytes(now.value, row.value)) {
        throw refusal(`a recipe has another value in ${briefKey(row.key)}`);
      }
      if (keys === null || keys.settings === textOf(row.key)) continue;
      if (now === null) filled.set(keys.root, keys);
      else equalKeys.set(keys.root, (equalKeys.get(keys.root) ?? 0) + 1);
    }
  }
  for (const [prefix, keys] of filled) {
    const queue = new Access(clerk, keys, calls);
    const lasting = await lastingKeysOf(queue);
    if ((await queue.count({ prefix })) === lasting + (equalKeys.get(prefix) ?? 0)) continue;
    throw refusal(`the queue in ${JSON.stringify(prefix)} has workers or other jobs`);
  }
  return [...filled.keys()];
}

/** The number of keys that an unused queue has. With limits or a pause, it has an owner key. */
async function lastingKeysOf(queue: Access): Promise<number> {
  const { settings, journal, rootBytes } = queue.keys;
  const own = await queue.count(settings);
  if ((await queue.count(ownerKeyOf(rootBytes))) === 0) return own;
  const hasJobs = await queue.look().then(
    ({ counts }) => counts.some((count) => count > 0),
    // An earlier attempt has written keys, and its conversion has added no job yet.
    async (error: unknown) =>
      isUnconverted(error) ? await hasConvertedJobs(queue) : Promise.reject(error),
  );
  return hasJobs ? own : own + 1 + (await queue.count(journal));
}

/** Only a move of a job writes the journal. */
async function hasConvertedJobs(queue: Access): Promise<boolean> {
  return (await queue.count(queue.keys.journal)) > 0;
}

/** True if the row's queue must be converted after the import. */
function needsConversion({ key, value }: Row): boolean {
  return placesOf(key).some(({ folder }) => folder === CARRIED_FOLDER || isOldValue(folder, value));
}

/** The conditions with which a namespace accepts these rows, although it is sealed. */
export function passesOf(rows: readonly Row[]): Condition[] {
  const row = rows.find(needsConversion);
  return row === undefined ? [] : passesFor(row.key);
}

/** The queues of a file whose jobs are in ordinary keys. */
export class ImportedQueues {
  readonly #queues = new Map<string, Keys>();

  note(row: Row): void {
    const parsed = needsConversion(row) ? parseKey(row.key) : null;
    if (parsed !== null && 'root' in parsed && !this.#queues.has(parsed.root))
      this.#queues.set(parsed.root, new Keys(parsed.name, parsed.namespace));
  }

  /** Returns a note for each queue that stays as it is. Its first program converts it then. */
  async convert(clerk: Clerk, calls: CallOptions): Promise<string[]> {
    const notes: string[] = [];
    for (const keys of this.#queues.values()) {
      try {
        await convertQueue(clerk, keys, calls);
      } catch (error) {
        if (!(error instanceof KvError)) throw error;
        const cause = isUnconverted(error) ? explainUnconverted(keys, error) : error;
        notes.push(
          `the jobs in ${safeJson(keys.root)} are stored, but not converted: ${reasonOf(cause)}`,
        );
      }
    }
    return notes;
  }
}

function refusal(reason: string): CliError {
  const ways = 'add --recipes skip, or --recipes raw to accept that';
  const said = `${reason}, so finished work could run again: ${ways}`;
  return new CliError(EXIT.failed, `${said} (nothing was written)`);
}
