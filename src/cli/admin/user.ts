import { Command, Option } from 'commander';
import {
  changeAccess,
  fetchPermissions,
  fetchRolesOf,
  fetchUserLimits,
  fetchUsers,
  KvError,
  type MembersOptions,
} from '../../client/index.ts';
import { type ClientFlags, clientCommand, type Printed, print } from '../client-command.ts';
import { CliError, EXIT, oneLine } from '../exit.ts';
import type { Host } from '../host.ts';
import { answered, nameOf } from './access-call.ts';
import { type NewPasswordFlags, newPassword, withNewPassword } from './new-password.ts';
import { permissionJson, roleText } from './permission-words.ts';
import { limitCommand, limitsJson, limitsText } from './user-limit.ts';

const HELP = `
Users may do what their roles allow, as soon as clients have to log in: quorate auth enable.

Examples:
  quorate user add ann
  quorate user grant-role ann shop
  quorate user passwd ann --new-user-password-file new-secret`;

/** `quorate user add|delete|get|list|passwd|grant-role|revoke-role|limit`. */
export function makeCommand(host: Host): Command {
  return new Command('user')
    .description('Users, their passwords and roles.')
    .addCommand(addCommand(host))
    .addCommand(deleteCommand(host))
    .addCommand(getCommand(host))
    .addCommand(listCommand(host))
    .addCommand(passwordCommand(host))
    .addCommand(grantCommand(host))
    .addCommand(revokeCommand(host))
    .addCommand(limitCommand(host))
    .addHelpText('after', HELP);
}

function addCommand(host: Host): Command {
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
      await answered(flags, host, (to) => changeAccess(to, { type: 'addUser', name, password }));
      await print(flags, host, { text: `User ${oneLine(name)} created\n`, value: { user: name } });
    });
}

/** A flag of its own: commander would take it for the opposite of the caller's --password. */
function noPasswordOption(): Option {
  const option = new Option('--no-password', 'the user logs in by client certificate only');
  option.negate = false;
  return option;
}

function deleteCommand(host: Host): Command {
  return clientCommand('delete', 'Deletes a user, who is locked out at once.')
    .argument('<name>')
    .action(async (text: string, flags: ClientFlags) => {
      const name = nameOf('user', text);
      await answered(flags, host, (to) => changeAccess(to, { type: 'deleteUser', name }));
      await print(flags, host, { text: `User ${oneLine(name)} deleted\n`, value: { user: name } });
    });
}

function getCommand(host: Host): Command {
  return clientCommand('get', 'Shows the roles of a user, and its limits.')
    .argument('<name>')
    .option('--detail', 'also show what each role allows')
    .action(async (text: string, flags: ClientFlags & { readonly detail?: true }) => {
      const user = nameOf('user', text);
      const shown = await answered(flags, host, (to) =>
        describeUser(to, user, flags.detail === true),
      );
      await print(flags, host, shown);
    });
}

async function describeUser(to: MembersOptions, user: string, inDetail: boolean): Promise<Printed> {
  const roles = await fetchRolesOf(to, user);
  const limits = await fetchUserLimits(to, user);
  const limitsLine = limitsText(limits);
  const value = { user, roles, ...(limitsLine === '' ? {} : { limits: limitsJson(limits) }) };
  if (!inDetail) {
    const list = roles.map((role) => ` ${oneLine(role)}`).join('');
    return { text: `User: ${oneLine(user)}\nRoles:${list}\n${limitsLine}`, value };
  }
  let text = `User: ${oneLine(user)}\n${limitsLine}`;
  const details = [];
  for (const role of roles) {
    const permissions = await fetchPermissions(to, role);
    text += `\n${roleText(role, permissions)}`;
    details.push({ role, perm: permissions.map(permissionJson) });
  }
  return { text, value: { ...value, roles: details } };
}

function listCommand(host: Host): Command {
  return clientCommand('list', 'Prints the names of all users.').action(
    async (flags: ClientFlags) => {
      const users = await answered(flags, host, fetchUsers);
      const text = users.map((user) => `${oneLine(user)}\n`).join('');
      await print(flags, host, { text, value: { users } });
    },
  );
}

function passwordCommand(host: Host): Command {
  return withNewPassword(
    clientCommand('passwd', 'Changes a password; logins with the old one end.'),
  )
    .argument('<name>')
    .action(async (text: string, flags: NewPasswordFlags) => {
      const name = nameOf('user', text);
      const password = await newPassword(name, flags, { beside: null, host });
      await answered(flags, host, (to) =>
        changeAccess(to, { type: 'changePassword', name, password }).catch(explainDenial),
      );
      await print(flags, host, { text: 'Password updated\n', value: { user: name } });
    });
}

function explainDenial(error: unknown): never {
  if (!(error instanceof KvError && error.code === 'PERMISSION_DENIED')) throw error;
  const text =
    "permission denied: only a user with the role root changes passwords, also one's own";
  throw new CliError(EXIT.failed, text, { cause: error });
}

function grantCommand(host: Host): Command {
  return clientCommand('grant-role', 'Gives a user a role.')
    .argument('<name>')
    .argument('<role>')
    .action(async (name: string, roleName: string, flags: ClientFlags) => {
      const [user, role] = [nameOf('user', name), nameOf('role', roleName)];
      await answered(flags, host, (to) => changeAccess(to, { type: 'grantRole', user, role }));
      const text = `Role ${oneLine(role)} is granted to user ${oneLine(user)}\n`;
      await print(flags, host, { text, value: { user, role } });
    });
}

function revokeCommand(host: Host): Command {
  return clientCommand('revoke-role', 'Takes a role from a user.')
    .argument('<name>')
    .argument('<role>')
    .action(async (name: string, roleName: string, flags: ClientFlags) => {
      const [user, role] = [nameOf('user', name), nameOf('role', roleName)];
      await answered(flags, host, (to) => changeAccess(to, { type: 'revokeRole', user, role }));
      const text = `Role ${oneLine(role)} is revoked from user ${oneLine(user)}\n`;
      await print(flags, host, { text, value: { user, role } });
    });
}
