import { KvError, type MembersOptions } from '../../client/index.ts';
import {
  type ClientFlags,
  callerOptions,
  endpointsOf,
  failureOf,
  tlsOf,
} from '../client-command.ts';
import { CliError, EXIT, oneLine } from '../exit.ts';
import type { Host } from '../host.ts';

/** Connection options for a command about the members. */
export async function membersOptions(flags: ClientFlags, host: Host): Promise<MembersOptions> {
  const options = { ...callerOptions(flags, host), endpoints: endpointsOf(flags, host) };
  return { ...options, tls: await tlsOf(flags, host) };
}

/** Runs a query about the members. A failure has changed nothing. */
export async function asked<T>(run: () => Promise<T>): Promise<T> {
  try {
    return await run();
  } catch (error) {
    throw error instanceof KvError ? failureOf(error, '') : error;
  }
}

/** Runs a change of the members; the error says whether it happened. */
export async function changed<T>(
  run: () => Promise<T>,
  unchanged = 'nothing was changed',
): Promise<T> {
  try {
    return await run();
  } catch (error) {
    if (!(error instanceof KvError)) throw error;
    if (error.outcome !== 'unknown') throw failureOf(error, ` (${unchanged})`);
    const said = `${oneLine(error.message)} (outcome unknown: see quorate member list)`;
    throw new CliError(EXIT.unknown, said, { cause: error });
  }
}
