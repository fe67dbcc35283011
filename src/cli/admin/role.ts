import { Command } from 'commander';
import { changeAccess, fetchPermissions, fetchRoles, type Permission } from '../../client/index.ts';
import { type ClientFlags, clientCommand } from '../client-command.ts';
import { EXIT, type ExitCode, oneLine, usageError } from '../exit.ts';
import type { Host } from '../host.ts';
import { accessOptions, answered, nameOf, print } from './access-call.ts';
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

type Finish = (code: ExitCode) => void;

/** `quorate role add|delete|get|list|grant-permission|revoke-permission`. */
export function roleCommand(host: Host, finish: Finish): Command {
  return new Command('role')
    .description('Roles, and what they allow.')
    .addCommand(addCommand(host, finish))
    .addCommand(deleteCommand(host, finish))
    .addCommand(getCommand(host, finish))
    .addCommand(listCommand(host, finish))
    .addCommand(grantCommand(host, finish))
    .addCommand(revokeCommand(host, finish))
    .addHelpText('after', HELP);
}

function addCommand(host: Host, finish: Finish): Command {
  return clientCommand('add', 'Adds a role, which allows nothing yet.')
    .argument('<role>')
    .action(async (text: string, flags: ClientFlags) => {
      const name = nameOf('role', text);
      const options = await accessOptions(flags, host);
      await answered(() => changeAccess(options, { type: 'addRole', name }));
      await print(flags, host, { text: `Role ${oneLine(name)} created\n`, value: { role: name } });
      finish(EXIT.ok);
    });
}

function deleteCommand(host: Host, finish: Finish): Command {
  return clientCommand('delete', 'Deletes a role; users that have it lose it.')
    .argument('<role>')
    .action(async (text: string, flags: ClientFlags) => {
      const name = nameOf('role', text);
      const options = await accessOptions(flags, host);
      await answered(() => changeAccess(options, { type: 'deleteRole', name }));
      await print(flags, host, { text: `Role ${oneLine(name)} deleted\n`, value: { role: name } });
      finish(EXIT.ok);
    });
}

function getCommand(host: Host, finish: Finish): Command {
  return clientCommand('get', 'Shows what a role allows.')
    .argument('<role>')
    .action(async (text: string, flags: ClientFlags) => {
      const role = nameOf('role', text);
      const options = await accessOptions(flags, host);
      const permissions = await answered(() => fetchPermissions(options, role));
      const value = { role, perm: permissions.map(permissionJson) };
      await print(flags, host, { text: roleText(role, permissions), value });
      finish(EXIT.ok);
    });
}

function listCommand(host: Host, finish: Finish): Command {
  return clientCommand('list', 'Prints the names of all roles.').action(
    async (flags: ClientFlags) => {
      const options = await accessOptions(flags, host);
      const roles = await answered(() => fetchRoles(options));
      const text = roles.map((role) => `${oneLine(role)}\n`).join('');
      await print(flags, host, { text, value: { roles } });
      finish(EXIT.ok);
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

function grantCommand(host: Host, finish: Finish): Command {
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
        const options = await accessOptions(flags, host);
        await answered(() => changeAccess(options, { type: 'grantPermission', role, permission }));
        const value = { role, perm: permissionJson(permission) };
        await print(flags, host, { text: `Role ${oneLine(role)} updated\n`, value });
        finish(EXIT.ok);
      },
    );
}

function revokeCommand(host: Host, finish: Finish): Command {
  return keysCommand('revoke-permission', 'Takes back what was granted for exactly these keys.')
    .argument('<role>')
    .argument('<key>')
    .argument('[endkey]', 'the one that was given when it was granted')
    .action(
      async (
        roleName: string,
        key: string,
        endKey: string | undefined,
        flags: ClientFlags & KeysFlags,
      ) => {
        const role = nameOf('role', roleName);
        const keys = keysOf(key, endKey, flags);
        const options = await accessOptions(flags, host);
        await answered(() => changeAccess(options, { type: 'revokePermission', role, ...keys }));
        const what =
          keys.rangeEnd.length === 0 ? `key ${oneLine(key)}` : `range ${boundsText(keys)}`;
        const text = `Permission of ${what} is revoked from role ${oneLine(role)}\n`;
        await print(flags, host, { text, value: { role } });
        finish(EXIT.ok);
      },
    );
}
