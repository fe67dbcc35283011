#!/usr/bin/env node
/**
 * The `quorate` command. `commands.ts` lists the subcommands, and `program.ts` turns every failure
 * into one line and an exit code. `host.ts` is the process as a command sees it.
 *
 *   commands/   keys, leases, locks, status and the tools of proof; with doctor/ and init/
 *   data/       listings, the past, undo, export and import; with formats/
 *   admin/      members, users, roles, quotas, snapshots and recovery
 *   backup/     `backup`, and the files with its keys and credentials
 *   serve/      `serve` and `local`: variables, the YAML file, logs and signals
 *   cluster/    starts and kills member processes, for demo/ and for tests
 *
 * The build replaces this file's module with the bundle of `scripts/bundle.js`.
 */
import { EXIT } from './exit.ts';
import { processHost } from './host.ts';
import { run } from './program.ts';
import { refusalOfRuntime } from './runtime.ts';

const refusal = refusalOfRuntime(process.versions);
if (refusal !== null) {
  process.stderr.write(`quorate: ${refusal}\n`);
  process.exit(EXIT.usage);
}

// The bundle cannot await here. A command that never finishes must still not report success.
process.exitCode = EXIT.unknown;
void run(process.argv.slice(2), processHost()).then((code) => process.exit(code));
