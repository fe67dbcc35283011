import {
  type Caller,
  encodeAnswer,
  encodeCall,
  isCall,
  type KvService,
  type Query,
} from '../../api/index.ts';
import { copyBytes, EMPTY_BYTES } from '../../lib/index.ts';

const NOT_A_COMMAND = encodeAnswer({
  type: 'error',
  code: 'INVALID_ARGUMENT',
  message: 'not a command',
  leader: null,
});

/**
 * A member's service as one user has it: the state sees who sends a command or asks a query, and
 * decides. `caller` undefined: somebody who is not logged in. Only this function says who sent
 * something, so every door stands behind it.
 */
export function serviceOf(service: KvService, caller: Caller | undefined): KvService {
  // All commands of the user begin with it.
  const head = caller === undefined ? null : encodeCall({ caller, command: EMPTY_BYTES });
  return {
    execute(command, reply) {
      // A client that writes a caller into its command wants to be somebody else.
      if (isCall(command)) return reply(NOT_A_COMMAND);
      service.execute(head === null ? command : behind(head, command), reply);
    },
    read: (query, reply) =>
      service.read(caller === undefined ? query : queryOf(query, caller), reply),
    status: () => service.status(),
  };
}

function behind(head: Uint8Array, command: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(head.length + command.length);
  copyBytes(bytes, 0, head);
  bytes.set(command, head.length);
  return bytes;
}

/** Field by field: a copy by spread costs more than the rest of the way to the state. */
function queryOf(asked: Query, caller: Caller): Query {
  const { serializable, answerBytesMax, page, query } = asked;
  if (page === true) return { ...asked, caller };
  if (answerBytesMax === undefined) return { serializable, caller, query };
  // This type reminds of a new field.
  const whole: Required<Omit<Query, 'page'>> = { serializable, answerBytesMax, caller, query };
  return whole;
}
