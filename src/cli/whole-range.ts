import {
  type Clerk,
  KvError,
  type RangeOptions,
  type ReadOptions,
  type Span,
} from '../client/index.ts';
import type { RangeResult } from './output.ts';

/** Values requested at once: as many maximum-size values as fit into one answer. */
const VALUES_AT_A_TIME = 5;

/**
 * A range of any size. A member refuses an answer above 8 MiB: then the keys are read first, and
 * their values one by one, as of the same revision.
 */
export async function wholeRange(
  clerk: Clerk,
  span: Span,
  { wanted, read }: { readonly wanted: RangeOptions; readonly read: ReadOptions<'bytes'> },
): Promise<Omit<RangeResult, 'type'>> {
  try {
    return await clerk.range(span, { ...read, ...wanted });
  } catch (error) {
    const isTooLarge = error instanceof KvError && error.code === 'TOO_LARGE';
    if (!isTooLarge || wanted.keysOnly === true) throw error;
  }
  const keys = await clerk.range(span, { ...read, ...wanted, keysOnly: true });
  const at = { ...read, revision: wanted.revision ?? keys.revision };
  const entries: RangeResult['entries'][number][] = [];
  for (let from = 0; from < keys.entries.length; from += VALUES_AT_A_TIME) {
    const some = keys.entries.slice(from, from + VALUES_AT_A_TIME);
    const found = await Promise.all(some.map(({ key }) => clerk.range(key, at)));
    entries.push(...found.flatMap((each) => each.entries));
  }
  return { ...keys, entries };
}
