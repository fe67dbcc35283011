import { Command } from 'commander';
import { changeAccess, fetchPermissions, fetchRoles, type Permission } from '../../client/index.ts';
import { type ClientFlags, clientCommand, print } from '../client-command.ts';
import { oneLine, usageError } from '../exit.ts';
import type { Host } from '../host.ts';
import { answered, nameOf } from './access-call.ts';
import {
  boundsText,
  type KeysFlags,
  keysOf,
  permissionJson,
  roleText,
} from './permission-words.ts';

const HELP = `
A role allows to read or write some keys, and users get roles. The role root allows everything.

Examples:
  quorate role add shop
  quorate role grant-permission shop readwrite orders/ --prefix
  quorate user grant-role ann shop`;

/** `quorate role add|delete|get|list|grant-permission|revoke-permission`. */
export function makeCommand(host: Host): Command {
  return new Command('role')
    .description('Roles, and what they allow.')
    .addCommand(addCommand(host))
    .addCommand(deleteCommand(host))
    .addCommand(getCommand(host))
    .addCommand(listCommand(host))
    .addCommand(grantCommand(host))
    .addCommand(revokeCommand(host))
    .addHelpText('after', HELP);
}

function addCommand(host: Host): Command {
  return clientCommand('add', 'Adds a role, which allows nothing yet.')
    .argument('<role>')
    .action(async (text: string, flags: ClientFlags) => {
      const name = nameOf('role', text);
      await answered(flags, host, (to) => changeAccess(to, { type: 'addRole', name }));
      await print(flags, host, { text: `Role ${oneLine(name)} created\n`, value: { role: name } });
    });
}

function deleteCommand(host: Host): Command {
  return clientCommand('delete', 'Deletes a role; users that have it lose it.')
    .argument('<role>')
    .action(async (text: string, flags: ClientFlags) => {
      const name = nameOf('role', text);
      await answered(flags, host, (to) => changeAccess(to, { type: 'deleteRole', name }));
      await print(flags, host, { text: `Role ${oneLine(name)} deleted\n`, value: { role: name } });
    });
}

function getCommand(host: Host): Command {
  return clientCommand('get', 'Shows what a role allows.')
    .argument('<role>')
    .action(async (text: string, flags: ClientFlags) => {
      const role = nameOf('role', text);
      const permissions = await answered(flags, host, (to) => fetchPermissions(to, role));
      const value = { role, perm: permissions.map(permissionJson) };
      await print(flags, host, { text: roleText(role, permissions), value });
    });
}

function listCommand(host: Host): Command {
  return clientCommand('list', 'Prints the names of all roles.').action(
    async (flags: ClientFlags) => {
      const roles = await answered(flags, host, fetchRoles);
      const text = roles.map((role) => `${oneLine(role)}\n`).join('');
      await print(flags, host, { text, value: { roles } });
    },
  );
}

/** A command with etcdctl's arguments for keys. */
function keysCommand(name: string, description: string): Command {
  return clientCommand(name, description)
    .option('--prefix', 'all keys that begin with <key>')
    .option('--from-key', '<key> and all keys after it');
}

const TYPES = new Map<string, Permission['type']>([
  ['read', 'read'],
  ['write', 'write'],
  ['readwrite', 'readWrite'],
]);

function grantCommand(host: Host): Command {
  return keysCommand('grant-permission', 'Lets a role read or write keys.')
    .argument('<role>')
    .argument('<type>', 'read, write or readwrite')
    .argument('<key>')
    .argument('[endkey]', 'from <key> up to here, this key not included')
    .action(
      async (
        roleName: string,
        typeName: string,
        key: string,
        endKey: string | undefined,
        flags: ClientFlags & KeysFlags,
      ) => {
        const role = nameOf('role', roleName);
        const type = TYPES.get(typeName.toLowerCase());
        if (type === undefined) {
          throw usageError(`'${oneLine(typeName)}' is not read, write or readwrite`);
        }
        const permission = { type, ...keysOf(key, endKey, flags) };
        await answered(flags, host, (to) =>
          changeAccess(to, { type: 'grantPermission', role, permission }),
        );
        const value = { role, perm: permissionJson(permission) };
        await print(flags, host, { text: `Role ${oneLine(role)} updated\n`, value });
      },
    );
}

function revokeCommand(host: Host): Command {
  return keysCommand('revoke-permission', 'Takes back what was granted for exactly these keys.')
    .argument('<role>')
    .argument('<key>')
    .argument('[endkey]', 'the end of the range, as it was granted')
    .action(
      async (
        roleName: string,
        key: string,
        endKey: string | undefined,
        flags: ClientFlags & KeysFlags,
      ) => {
        const role = nameOf('role', roleName);
        const keys = keysOf(key, endKey, flags);
        await answered(flags, host, (to) =>
          changeAccess(to, { type: 'revokePermission', role, ...keys }),
        );
        const what =
          keys.rangeEnd.length === 0 ? `key ${oneLine(key)}` : `range ${boundsText(keys)}`;
        const text = `Permission of ${what} is revoked from role ${oneLine(role)}\n`;
        await print(flags, host, { text, value: { role } });
      },
    );
}
