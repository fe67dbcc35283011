import { Option } from 'commander';
import type { Clerk } from '../../client/index.ts';
import { Access, Keys } from '../../jobs/index.ts';
import { equalBytes } from '../../lib/index.ts';
import { batchesOf, recipeOf } from '../../undo/index.ts';
import type { CallOptions } from '../client-command.ts';
import { CliError, EXIT } from '../exit.ts';
import type { Row } from '../formats/row.ts';
import { currentEntries } from './current.ts';
import { briefKey } from './shown.ts';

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
    // An unused queue may have this key.
    const lasting = await queue.count(keys.settings);
    if ((await queue.count({ prefix })) === lasting + (equalKeys.get(prefix) ?? 0)) continue;
    throw refusal(`the queue in ${JSON.stringify(prefix)} has workers or other jobs`);
  }
  return [...filled.keys()];
}

function refusal(reason: string): CliError {
  const ways = 'add --recipes skip, or --recipes raw to accept that';
  const said = `${reason}, so finished work could run again: ${ways}`;
  return new CliError(EXIT.failed, `${said} (nothing was written)`);
}
