import { KvError, type KvService } from '../../api/index.ts';
import type { Random, Work } from '../../io/index.ts';
import { utf8Bytes } from '../../lib/index.ts';
import type { Member } from '../member/member.ts';
import { type NamedReport, surveyQueues } from '../queues/queue-survey.ts';

/** Folders below `queue/` that are examined in one namespace. */
const SEEKS_MAX = 10_000;

export interface Census {
  readonly queues: readonly (NamedReport & { readonly prefix: string })[];
  /** False if some queues were not examined. */
  readonly isWhole: boolean;
}

/** Examines the queues of these namespaces in this member's copy, between its other work. */
export async function takeCensus(
  member: Member,
  prefixes: readonly string[],
  random: Random,
): Promise<Census> {
  const paced = <Result>(work: Work<Result>): Promise<Result> => member.pacer.run('awaited', work);
  const service: Pick<KvService, 'read' | 'execute'> = {
    read: (query, reply) => member.service.read({ ...query, caller: null }, reply),
    execute() {
      throw new Error('a census of the queues must not write');
    },
  };
  const queues: Census['queues'][number][] = [];
  let isWhole = true;
  for (const prefix of prefixes) {
    try {
      const { rows, hasMore } = await surveyQueues({
        ...{ service, random, paced, namespace: utf8Bytes(prefix), seeksMax: SEEKS_MAX },
        rows: () => member.state.rows() ?? stopped(),
        readable: (range) => [range],
        mayReadAll: () => true,
      });
      for (const row of rows) queues.push({ prefix, ...row });
      isWhole &&= !hasMore;
    } catch (error) {
      // The member is stopping or overloaded.
      if (!(error instanceof KvError)) throw error;
      isWhole = false;
    }
  }
  return { queues, isWhole };
}

function stopped(): never {
  throw new KvError('STOPPING', 'the member is stopping');
}
