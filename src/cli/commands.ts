import type { Command, Help } from 'commander';
import type { ExitCode } from './exit.ts';
import type { Host } from './host.ts';

/** Makes one subcommand. Its exit code is 0, unless it throws or passes another to `finish`. */
type MakeCommand = (host: Host, finish: (code: ExitCode) => void) => Command;
type Entry = readonly [summary: string, load: () => Promise<{ makeCommand: MakeCommand }>];

/**
 * Every command, in the groups and the order of the help. A new one needs one file and one entry.
 * Only the called command is loaded, because loading the server takes longer than a client command.
 */
const GROUPS: Readonly<Record<string, Readonly<Record<string, Entry>>>> = {
  Keys: {
    get: ['print the value of a key', () => import('./commands/get.ts')],
    put: ['set a key', () => import('./commands/put.ts')],
    del: ['delete a key, a range or a prefix', () => import('./commands/del.ts')],
    range: ['list keys and values', () => import('./commands/range.ts')],
    ls: ['list folders and keys', () => import('./data/ls.ts')],
    watch: ['print changes as they happen', () => import('./commands/watch.ts')],
    append: ['add to the end of a value', () => import('./commands/append.ts')],
    txn: ['run a transaction', () => import('./commands/txn.ts')],
    history: ['list the versions of a key', () => import('./data/history.ts')],
    undo: ['bring back earlier values', () => import('./data/undo.ts')],
    export: ['write keys to a file', () => import('./data/export.ts')],
    import: ['set keys from a file', () => import('./data/import.ts')],
  },
  Coordination: {
    lease: ['grant, renew and revoke leases', () => import('./commands/lease.ts')],
    lock: ['hold a lock while a command runs', () => import('./commands/lock.ts')],
    elect: ['join or observe an election', () => import('./commands/elect.ts')],
    queue: ['show job queues; retry failed jobs', () => import('./commands/queue.ts')],
    schedule: ['repair a cron job after a wrong clock', () => import('./commands/schedule.ts')],
    resolve: ['tell whether a command ran', () => import('./commands/resolve.ts')],
  },
  'Running members': {
    local: ['run a cluster on this machine', () => import('./serve/local.ts')],
    init: ['prepare a secure cluster', () => import('./commands/init.ts')],
    serve: ['run one member of a cluster', () => import('./serve/serve.ts')],
  },
  'Operating a cluster': {
    status: ['show the state of each member', () => import('./commands/status.ts')],
    doctor: ['find problems and their next step', () => import('./commands/doctor.ts')],
    member: ['list, add and remove members', () => import('./admin/member.ts')],
    backup: ['back up every write; restore any second', () => import('./backup/backup.ts')],
    snapshot: ['save, verify and restore snapshots', () => import('./admin/snapshot.ts')],
    'move-leader': ['let another member lead', () => import('./admin/move-leader.ts')],
    compact: ['discard old history', () => import('./commands/compact.ts')],
    defrag: ['shrink the files of members', () => import('./admin/defrag.ts')],
    repair: ["mend a member's data, or restore them", () => import('./repair/repair.ts')],
    recover: ['continue after a lost majority', () => import('./repair/recover.ts')],
  },
  Access: {
    user: ['manage users and passwords', () => import('./admin/user.ts')],
    role: ['manage roles and their rights', () => import('./admin/role.ts')],
    auth: ['turn logins on or off', () => import('./admin/auth.ts')],
    quota: ['limit the bytes under a prefix', () => import('./admin/quota.ts')],
  },
  Tools: {
    demo: ['test a local cluster under faults', () => import('./demo/index.ts')],
    sim: ['test in a simulated world', () => import('./commands/sim.ts')],
    check: ['judge a recorded history', () => import('./commands/check.ts')],
    completion: ['print a completion script', () => import('./commands/completion.ts')],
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
