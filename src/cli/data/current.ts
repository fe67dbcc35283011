import { API_LIMITS, KvError, keyAfter } from '../../api/index.ts';
import type { Clerk, Entry } from '../../client/index.ts';
import { compareBytes, equalBytes } from '../../lib/index.ts';
import type { CallOptions } from '../client-command.ts';

type Found = Entry<'bytes'> | null;

/** The entries of these keys, in their order. Sorted neighbours, as in an export, cost one read. */
export async function currentEntries(
  clerk: Clerk,
  keys: readonly Uint8Array[],
  calls: CallOptions,
): Promise<Found[]> {
  const isSorted = keys.slice(1).every((key, at) => compareBytes(keys[at] as Uint8Array, key) < 0);
  const first = isSorted ? await firstEntries(clerk, keys, calls) : [];
  const rest = keys
    .slice(first.length)
    .map((key) => clerk.getEntry(key, { ...calls, as: 'bytes' }));
  return first.concat(await Promise.all(rest));
}

/** Answers for as many of the sorted keys as one page of their range covers. */
async function firstEntries(
  clerk: Clerk,
  keys: readonly Uint8Array[],
  calls: CallOptions,
): Promise<Found[]> {
  const [from, last] = [keys[0], keys.at(-1)];
  if (from === undefined || last === undefined) return [];
  const options = { ...calls, as: 'bytes', limit: keys.length } as const;
  const found: Found[] = [];
  const next = (): Uint8Array => keys[found.length] as Uint8Array;
  let [entries, bytes] = [0, 0];
  try {
    for await (const entry of clerk.scan({ from, to: keyAfter(last) }, options)) {
      while (compareBytes(next(), entry.key) < 0) found.push(null);
      if (equalBytes(next(), entry.key)) found.push(entry);
      bytes += entry.key.length + entry.value.length;
      if (++entries === options.limit || bytes >= API_LIMITS.pageBytes) return found;
    }
  } catch (error) {
    // The user may have the right to each key, but not to those between them.
    if (error instanceof KvError && error.code === 'PERMISSION_DENIED') return found;
    throw error;
  }
  return keys.map((_, at) => found[at] ?? null);
}
