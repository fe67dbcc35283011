import { encodeAnswer, type KvError, type KvService, type Query } from '../../api/index.ts';
import type { UserUsage } from './user-usage.ts';

/**
 * A member's service for the `Execute` streams of a user. Each request on a stream counts towards
 * the user's limits. Requests beyond a limit are refused one by one, and clerks retry them.
 */
export function limitedService(service: KvService, usage: UserUsage, user: string): KvService {
  return {
    execute(command, reply) {
      const refusal = usage.takeRequest(user);
      if (refusal === null) service.execute(command, reply);
      else usage.answerLate(user, () => reply(errorAnswer(refusal)));
    },
    read(query, reply) {
      const isWatch = waitsForChanges(query);
      const refusal = usage.takeRequest(user) ?? (isWatch ? usage.openWatch(user) : null);
      if (refusal !== null) {
        usage.answerLate(user, () => reply(errorAnswer(refusal)));
        return undefined;
      }
      if (!isWatch) return service.read(query, reply);
      return service.read(query, (answer) => {
        usage.closeWatch(user);
        reply(answer);
      });
    },
    status: () => service.status(),
  };
}

/** A clerk's watch is a repeated query. */
function waitsForChanges({ query }: Query): boolean {
  return query.type === 'changes' && query.waitMs > 0;
}

function errorAnswer({ code, message }: KvError): Uint8Array {
  return encodeAnswer({ type: 'error', code, message, leader: null });
}
