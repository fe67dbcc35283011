import type { Command, Help } from 'commander';
import type { ExitCode } from './exit.ts';
import type { Host } from './host.ts';

/** Makes one subcommand; `finish` takes its exit code. */
type MakeCommand = (host: Host, finish: (code: ExitCode) => void) => Command;
type Entry = readonly [summary: string, load: () => Promise<MakeCommand>];

/**
 * Every command, in the groups and the order of the help. A new one needs one file and one entry.
 * Only the called command is loaded, because loading the server takes longer than a client command.
 */
const GROUPS: Readonly<Record<string, Readonly<Record<string, Entry>>>> = {
  Keys: {
    get: ['print the value of a key', async () => (await import('./commands/get.ts')).getCommand],
    put: ['set a key', async () => (await import('./commands/put.ts')).putCommand],
    del: [
      'delete a key, a range or a prefix',
      async () => (await import('./commands/del.ts')).delCommand,
    ],
    range: ['list keys and values', async () => (await import('./commands/range.ts')).rangeCommand],
    watch: [
      'print changes as they happen',
      async () => (await import('./commands/watch.ts')).watchCommand,
    ],
    append: [
      'add to the end of a value',
      async () => (await import('./commands/append.ts')).appendCommand,
    ],
    txn: ['run a transaction', async () => (await import('./commands/txn.ts')).txnCommand],
  },
  Coordination: {
    lease: [
      'grant, renew and revoke leases',
      async () => (await import('./commands/lease.ts')).leaseCommand,
    ],
    lock: [
      'hold a lock while a command runs',
      async () => (await import('./commands/lock.ts')).lockCommand,
    ],
    elect: [
      'join or observe an election',
      async () => (await import('./commands/elect.ts')).electCommand,
    ],
    resolve: [
      'tell whether a command ran',
      async () => (await import('./commands/resolve.ts')).resolveCommand,
    ],
  },
  'Running members': {
    local: [
      'run a cluster on this machine',
      async () => (await import('./serve/local.ts')).localCommand,
    ],
    init: [
      'prepare a secure cluster',
      async () => (await import('./commands/init.ts')).initCommand,
    ],
    serve: [
      'run one member of a cluster',
      async () => (await import('./serve/serve.ts')).serveCommand,
    ],
  },
  'Operating a cluster': {
    status: [
      'show the state of each member',
      async () => (await import('./commands/status.ts')).statusCommand,
    ],
    doctor: [
      'find problems and their next step',
      async () => (await import('./commands/doctor.ts')).doctorCommand,
    ],
    member: [
      'list, add and remove members',
      async () => (await import('./admin/member.ts')).memberCommand,
    ],
    snapshot: [
      'save, verify and restore backups',
      async () => (await import('./admin/snapshot.ts')).snapshotCommand,
    ],
    'move-leader': [
      'let another member lead',
      async () => (await import('./admin/move-leader.ts')).moveLeaderCommand,
    ],
    compact: [
      'discard old history',
      async () => (await import('./commands/compact.ts')).compactCommand,
    ],
    recover: [
      'continue after a lost majority',
      async () => (await import('./admin/recover.ts')).recoverCommand,
    ],
  },
  Access: {
    user: ['manage users and passwords', async () => (await import('./admin/user.ts')).userCommand],
    role: [
      'manage roles and their rights',
      async () => (await import('./admin/role.ts')).roleCommand,
    ],
    auth: ['turn logins on or off', async () => (await import('./admin/auth.ts')).authCommand],
    quota: [
      'limit the bytes under a prefix',
      async () => (await import('./admin/quota.ts')).quotaCommand,
    ],
  },
  Tools: {
    demo: [
      'test a local cluster under faults',
      async () => (await import('./demo/index.ts')).demoCommand,
    ],
    sim: ['test in a simulated world', async () => (await import('./commands/sim.ts')).simCommand],
    check: [
      'judge a recorded history',
      async () => (await import('./commands/check.ts')).checkCommand,
    ],
    completion: [
      'print a completion script',
      async () => (await import('./commands/completion.ts')).completionCommand,
    ],
  },
};

export const COMMANDS: ReadonlyMap<string, Entry> = new Map(
  Object.values(GROUPS).flatMap((group) => Object.entries(group)),
);

/** The title of each group, by its first command. */
const TITLES = new Map(
  Object.entries(GROUPS).map(([title, group]) => [Object.keys(group)[0], title]),
);

/** Lists the commands by name, with a title above each group. */
export function groupedHelp(plain: Help): Partial<Help> {
  return {
    subcommandTerm: (command) => [command.name(), ...command.aliases()].join('|'),
    formatItem(term, width, description, help) {
      const item = plain.formatItem(term, width, description, help);
      const title = TITLES.get(term);
      if (title === undefined) return item;
      return `${plain.formatItem('', width, `── ${title} ──`, help)}\n${item}`;
    },
  };
}
