import { openSync } from 'node:fs';
import { SETTINGS } from '../../server/settings/index.ts';
import { CliError, EXIT, reasonOf } from '../exit.ts';

const STANDARD_OUTPUT_FD = 1;
const STANDARD_ERROR_FD = 2;

/** etcd's names for places; systemd reads standard error into its journal. */
const PLACES: ReadonlyMap<string, number> = new Map([
  ['default', STANDARD_ERROR_FD],
  ['stderr', STANDARD_ERROR_FD],
  ['systemd/journal', STANDARD_ERROR_FD],
  ['stdout', STANDARD_OUTPUT_FD],
]);

/** The descriptor that a name stands for; null: it names a file. */
export function placeNamed(name: string): number | null {
  return PLACES.get(name) ?? null;
}

/**
 * Opens the --log-outputs for the lifetime of the process. Files are appended to.
 * @throws CliError for a file that cannot be written.
 */
export function openLogOutputs(
  names: readonly string[] = SETTINGS['log-outputs'].default,
): readonly number[] {
  const fds = new Set<number>();
  for (const name of new Set(names)) fds.add(PLACES.get(name) ?? openFile(name));
  return [...fds];
}

function openFile(path: string): number {
  try {
    return openSync(path, 'a');
  } catch (error) {
    throw new CliError(EXIT.failed, `--log-outputs: ${reasonOf(error)}`, { cause: error });
  }
}
