import { Command, Option } from 'commander';
import {
  changeAccess,
  fetchPermissions,
  fetchRolesOf,
  fetchUserLimits,
  fetchUsers,
} from '../../client/index.ts';
import { type ClientFlags, clientCommand } from '../client-command.ts';
import { EXIT, type ExitCode, oneLine } from '../exit.ts';
import type { Host } from '../host.ts';
import { accessOptions, answered, nameOf, print } from './access-call.ts';
import { type NewPasswordFlags, newPassword, withNewPassword } from './new-password.ts';
import { permissionJson, roleText } from './permission-words.ts';
import { limitCommand, limitsJson, limitsText } from './user-limit.ts';

const HELP = `
Users may do what their roles allow, as soon as clients have to log in: quorate auth enable.

Examples:
  quorate user add ann
  quorate user grant-role ann shop
  quorate user passwd ann --new-user-password-file new-secret`;

type Finish = (code: ExitCode) => void;

/** `quorate user add|delete|get|list|passwd|grant-role|revoke-role|limit`. */
export function userCommand(host: Host, finish: Finish): Command {
  return new Command('user')
    .description('Users, their passwords and roles.')
    .addCommand(addCommand(host, finish))
    .addCommand(deleteCommand(host, finish))
    .addCommand(getCommand(host, finish))
    .addCommand(listCommand(host, finish))
    .addCommand(passwordCommand(host, finish))
    .addCommand(grantCommand(host, finish))
    .addCommand(revokeCommand(host, finish))
    .addCommand(limitCommand(host, finish))
    .addHelpText('after', HELP);
}

function addCommand(host: Host, finish: Finish): Command {
  return withNewPassword(clientCommand('add', 'Adds a user, who has no roles yet.'))
    .argument('<name>', 'NAME, or as with etcdctl NAME:PASSWORD')
    .addOption(noPasswordOption())
    .action(async (text: string, flags: NewPasswordFlags & { readonly noPassword?: true }) => {
      const isByCertificate = flags.noPassword === true;
      const colon =
        flags.newUserPassword === undefined && !isByCertificate ? text.indexOf(':') : -1;
      const name = nameOf('user', colon === -1 ? text : text.slice(0, colon));
      const beside = colon === -1 ? null : text.slice(colon + 1);
      const password = isByCertificate ? null : await newPassword(name, flags, { beside, host });
      const options = await accessOptions(flags, host);
      await answered(() => changeAccess(options, { type: 'addUser', name, password }));
      await print(flags, host, { text: `User ${oneLine(name)} created\n`, value: { user: name } });
      finish(EXIT.ok);
    });
}

/** A flag of its own: commander would take it for the opposite of the caller's --password. */
function noPasswordOption(): Option {
  const option = new Option('--no-password', 'the user logs in by client certificate only');
  option.negate = false;
  return option;
}

function deleteCommand(host: Host, finish: Finish): Command {
  return clientCommand('delete', 'Deletes a user, who is locked out at once.')
    .argument('<name>')
    .action(async (text: string, flags: ClientFlags) => {
      const name = nameOf('user', text);
      const options = await accessOptions(flags, host);
      await answered(() => changeAccess(options, { type: 'deleteUser', name }));
      await print(flags, host, { text: `User ${oneLine(name)} deleted\n`, value: { user: name } });
      finish(EXIT.ok);
    });
}

function getCommand(host: Host, finish: Finish): Command {
  return clientCommand('get', 'Shows the roles of a user, and its limits.')
    .argument('<name>')
    .option('--detail', 'and what they allow')
    .action(async (text: string, flags: ClientFlags & { readonly detail?: true }) => {
      const user = nameOf('user', text);
      const options = await accessOptions(flags, host);
      const roles = await answered(() => fetchRolesOf(options, user));
      const limits = await answered(() => fetchUserLimits(options, user));
      const limitsLine = limitsText(limits);
      const limitsValue = limitsLine === '' ? {} : { limits: limitsJson(limits) };
      if (flags.detail !== true) {
        const list = roles.map((role) => ` ${oneLine(role)}`).join('');
        const said = `User: ${oneLine(user)}\nRoles:${list}\n${limitsLine}`;
        await print(flags, host, { text: said, value: { user, roles, ...limitsValue } });
      } else {
        const details = [];
        for (const role of roles) {
          details.push({ role, perm: await answered(() => fetchPermissions(options, role)) });
        }
        const said = details.map(({ role, perm }) => `\n${roleText(role, perm)}`).join('');
        const value = details.map(({ role, perm }) => ({ role, perm: perm.map(permissionJson) }));
        await print(flags, host, {
          text: `User: ${oneLine(user)}\n${limitsLine}${said}`,
          value: { user, roles: value, ...limitsValue },
        });
      }
      finish(EXIT.ok);
    });
}

function listCommand(host: Host, finish: Finish): Command {
  return clientCommand('list', 'Prints the names of all users.').action(
    async (flags: ClientFlags) => {
      const options = await accessOptions(flags, host);
      const users = await answered(() => fetchUsers(options));
      const text = users.map((user) => `${oneLine(user)}\n`).join('');
      await print(flags, host, { text, value: { users } });
      finish(EXIT.ok);
    },
  );
}

function passwordCommand(host: Host, finish: Finish): Command {
  return withNewPassword(
    clientCommand('passwd', 'Changes a password; logins with the old one end.'),
  )
    .argument('<name>')
    .action(async (text: string, flags: NewPasswordFlags) => {
      const name = nameOf('user', text);
      const password = await newPassword(name, flags, { beside: null, host });
      const options = await accessOptions(flags, host);
      await answered(() => changeAccess(options, { type: 'changePassword', name, password }));
      await print(flags, host, { text: 'Password updated\n', value: { user: name } });
      finish(EXIT.ok);
    });
}

function grantCommand(host: Host, finish: Finish): Command {
  return clientCommand('grant-role', 'Gives a user a role.')
    .argument('<name>')
    .argument('<role>')
    .action(async (name: string, roleName: string, flags: ClientFlags) => {
      const [user, role] = [nameOf('user', name), nameOf('role', roleName)];
      const options = await accessOptions(flags, host);
      await answered(() => changeAccess(options, { type: 'grantRole', user, role }));
      const text = `Role ${oneLine(role)} is granted to user ${oneLine(user)}\n`;
      await print(flags, host, { text, value: { user, role } });
      finish(EXIT.ok);
    });
}

function revokeCommand(host: Host, finish: Finish): Command {
  return clientCommand('revoke-role', 'Takes a role from a user.')
    .argument('<name>')
    .argument('<role>')
    .action(async (name: string, roleName: string, flags: ClientFlags) => {
      const [user, role] = [nameOf('user', name), nameOf('role', roleName)];
      const options = await accessOptions(flags, host);
      await answered(() => changeAccess(options, { type: 'revokeRole', user, role }));
      const text = `Role ${oneLine(role)} is revoked from user ${oneLine(user)}\n`;
      await print(flags, host, { text, value: { user, role } });
      finish(EXIT.ok);
    });
}
