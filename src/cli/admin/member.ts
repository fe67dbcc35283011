import { Command } from 'commander';
import {
  changeMembers,
  fetchMembers,
  type MemberChange,
  type MemberRecord,
} from '../../client/index.ts';
import { type ClientFlags, clientCommand, print, settingOf } from '../client-command.ts';
import { usageError } from '../exit.ts';
import type { Host } from '../host.ts';
import { id } from '../output.ts';
import { asked, changed, membersOptions, namingNoLeader } from './member-call.ts';
import { shrinkCommand } from './member-shrink.ts';
import { memberJson, memberLine, memberOf, memberText, peerUrlsOf } from './member-words.ts';
import { demandsOf, startCommand } from './start-command.ts';

const HELP = `
Any member takes a change and passes it on to the leader, which refuses one that would cost the
cluster its majority. A member is named by its name or by its id.

Examples:
  quorate member list
  quorate member add d --peer-urls http://10.0.0.4:2380 --replace c
  quorate member remove c`;

const ADD_HELP = `
Prints the command that starts the new member. It gets its vote by itself when it has caught up.
With TLS or a login, replace the words that end in _FILE by files on the new member's machine.

Example:
  quorate member add d --peer-urls http://10.0.0.4:2380`;

/** `quorate member list|add|update|promote|remove|shrink`. */
export function makeCommand(host: Host): Command {
  return new Command('member')
    .description('Lists and changes the members of a running cluster.')
    .addCommand(listCommand(host))
    .addCommand(addCommand(host))
    .addCommand(updateCommand(host))
    .addCommand(promoteCommand(host))
    .addCommand(removeCommand(host))
    .addCommand(shrinkCommand(host))
    .addHelpText('after', HELP);
}

function listCommand(host: Host): Command {
  return clientCommand('list', 'Prints the members, as the first endpoint that answers knows them.')
    .alias('ls')
    .action(async (flags: ClientFlags) => {
      const options = await membersOptions(flags, host);
      const { clusterId, members } = await asked(() =>
        namingNoLeader(options, fetchMembers(options)),
      );
      const header = { cluster_id: id(clusterId) };
      const text = members.map((member) => `${memberLine(member, host)}\n`).join('');
      await print(flags, host, { text, value: { header, members: members.map(memberJson) } });
    });
}

interface AddFlags extends ClientFlags {
  readonly peerUrls: string;
  readonly learner?: true;
  readonly replace?: string;
}

function addCommand(host: Host): Command {
  return clientCommand('add', 'Adds a member, which is started afterwards.')
    .argument('<name>')
    .requiredOption('--peer-urls <URLS>', 'where the other members will reach the new member')
    .option('--learner', 'add a learner, which gets no vote until it is promoted')
    .option('--replace <MEMBER>', 'the member that leaves when the new one gets its vote')
    .addHelpText('after', ADD_HELP)
    .action(async (name: string, flags: AddFlags) => {
      if (name === '') throw usageError('the name is empty');
      const peerUrls = peerUrlsOf(flags.peerUrls);
      const options = await membersOptions(flags, host);
      const known = await asked(() => namingNoLeader(options, fetchMembers(options)));
      const replaces = flags.replace === undefined ? null : memberOf(known, flags.replace).memberId;
      const isLearner = flags.learner === true;
      const change = { type: 'add', name, peerUrls, isLearner, replaces } as const;
      const memberId = await changed(() => namingNoLeader(options, changeMembers(options, change)));
      const role = isLearner ? 'learner' : 'joining';
      const member = { memberId, name, peerUrls, clientUrls: [], role, replaces } as const;
      const user = settingOf(flags.user, 'user', host).text?.split(':')[0] || 'root';
      const start = startCommand(member, known.members, { ...(await demandsOf(options)), user });
      const added = `${memberText(member)} was added; start it with an empty data directory`;
      const value = { member: memberJson(member), start };
      await print(flags, host, { text: `${added}:\n${start}\n`, value });
    });
}

function updateCommand(host: Host): Command {
  return clientCommand('update', 'Changes the peer URLs of a member.')
    .argument('<member>', "the member's name or id")
    .requiredOption('--peer-urls <URLS>', "the member's new peer URLs")
    .action(async (wanted: string, flags: ClientFlags & { readonly peerUrls: string }) => {
      const peerUrls = peerUrlsOf(flags.peerUrls);
      const change = ({ memberId }: MemberRecord) =>
        ({ type: 'update', memberId, peerUrls }) as const;
      await changeOne(wanted, flags, { host, change, done: 'was updated' });
    });
}

function promoteCommand(host: Host): Command {
  return clientCommand('promote', 'Gives a learner its vote.')
    .argument('<member>', "the member's name or id")
    .action(async (wanted: string, flags: ClientFlags) => {
      const change = ({ memberId }: MemberRecord) => ({ type: 'promote', memberId }) as const;
      await changeOne(wanted, flags, { host, change, done: 'votes now' });
    });
}

function removeCommand(host: Host): Command {
  return clientCommand('remove', 'Removes a member for good: it stops, and cannot come back.')
    .argument('<member>', "the member's name or id")
    .action(async (wanted: string, flags: ClientFlags) => {
      const change = ({ memberId }: MemberRecord) => ({ type: 'remove', memberId }) as const;
      await changeOne(wanted, flags, { host, change, done: 'was removed' });
    });
}

/** Finds the member, changes it, and says what was done. */
async function changeOne(
  wanted: string,
  flags: ClientFlags,
  what: {
    readonly host: Host;
    readonly change: (member: MemberRecord) => MemberChange;
    readonly done: string;
  },
): Promise<void> {
  const options = await membersOptions(flags, what.host);
  const known = await asked(() => namingNoLeader(options, fetchMembers(options)));
  const member = memberOf(known, wanted);
  await changed(() => namingNoLeader(options, changeMembers(options, what.change(member))));
  const { memberId, name } = member;
  const text = `${memberText(member)} ${what.done}\n`;
  await print(flags, what.host, { text, value: { member: { ID: id(memberId), name } } });
}
