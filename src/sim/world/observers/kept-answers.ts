import {
  commandOf,
  decodeAnswer,
  decodeCommand,
  isAuthCommand,
  isMemberRequest,
  isRaisedCommand,
} from '../../../api/index.ts';
import type { Counters } from '../counters.ts';
import type { Oracle } from './oracle.ts';

/**
 * Counts commands that get their session's stored answer. The observer is called with each command
 * and returns a callback for the answer.
 */
export function keptAnswers({
  oracle,
  counters,
}: {
  readonly oracle: Oracle;
  readonly counters: Counters;
}): (command: Uint8Array) => (answer: Uint8Array) => void {
  return (bytes) => {
    const inner = commandOf(bytes);
    if (isMemberRequest(inner) || isAuthCommand(inner) || isRaisedCommand(inner)) return () => {};
    const command = decodeCommand(inner);
    const session = command.type === 'operation' ? command.session : null;
    const isKnown = session !== null && oracle.hasCommitted(session.sessionId, session.seq);
    return (answer) => {
      if (!isKnown || decodeAnswer(answer).type === 'error') return;
      counters.add('sometimes: answered with the kept answer');
    };
  };
}
