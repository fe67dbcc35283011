import { Option } from 'commander';
import type { Clerk } from '../../client/index.ts';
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
  const filled = new Set<string>();
  for await (const batch of batchesOf(rowsOf('recipes', rows))) {
    const current = await currentEntries(
      clerk,
      batch.map(({ key }) => key),
      calls,
    );
    for (const [at, row] of batch.entries()) {
      const [recipe, now] = [recipeOf(row), current[at] ?? null];
      if (now !== null && !equalBytes(now.value, row.value)) {
        throw refusal(`a recipe has another value in ${briefKey(row.key)}`);
      }
      if (recipe === null || !('root' in recipe)) continue;
      if (now === null) filled.add(recipe.root);
      else equalKeys.set(recipe.root, (equalKeys.get(recipe.root) ?? 0) + 1);
    }
  }
  for (const prefix of filled) {
    const { count } = await clerk.range({ prefix }, { ...calls, countOnly: true });
    if (count === (equalKeys.get(prefix) ?? 0)) continue;
    throw refusal(`the queue in ${JSON.stringify(prefix)} has workers or other jobs`);
  }
  return [...filled];
}

function refusal(reason: string): CliError {
  const ways = 'add --recipes skip, or --recipes raw to accept that';
  const said = `${reason}, so finished work could run again: ${ways}`;
  return new CliError(EXIT.failed, `${said} (nothing was written)`);
}
