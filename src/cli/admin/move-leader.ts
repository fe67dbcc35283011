import type { Command } from 'commander';
import { fetchMembers, moveLeader } from '../../client/index.ts';
import { type ClientFlags, clientCommand, print } from '../client-command.ts';
import type { Host } from '../host.ts';
import { id } from '../output.ts';
import { asked, changed, membersOptions, namingNoLeader } from './member-call.ts';
import { memberOf, memberText } from './member-words.ts';
import { leaderStatus, undoingNote } from './undone-move.ts';

const EXAMPLES = `
Writes wait for a moment, and none fails. Any endpoint will do. The command says if
--preferred-leaders will undo the move.

Examples:
  quorate move-leader
  quorate move-leader m2`;

/** `quorate move-leader [MEMBER]`. */
export function makeCommand(host: Host): Command {
  return clientCommand('move-leader', 'Lets another member lead.')
    .argument('[member]', "the next leader's name or id (default: the best successor)")
    .addHelpText('after', EXAMPLES)
    .action(async (wanted: string | undefined, flags: ClientFlags) => {
      const options = await membersOptions(flags, host);
      const known = await asked(() => namingNoLeader(options, fetchMembers(options)));
      const to = wanted === undefined ? null : memberOf(known, wanted).memberId;
      const memberId = await changed(() => namingNoLeader(options, moveLeader(options, to)));
      const name = known.members.find((member) => member.memberId === memberId)?.name ?? '';
      const status = await leaderStatus(options);
      const note = status === null ? null : undoingNote(known, memberId, status);
      const moved = `${memberText({ memberId, name })} leads now\n`;
      const text = note === null ? moved : `${moved}${note}\n`;
      const value = { leader: { ID: id(memberId), name }, ...(note !== null && { note }) };
      await print(flags, host, { text, value });
    });
}
