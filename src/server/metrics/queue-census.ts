import { KvError, type KvService } from '../../api/index.ts';
import type { Random, Work } from '../../io/index.ts';
import { utf8Bytes } from '../../lib/index.ts';
import { Keys, type QueueReport, reportOn } from '../../recipes/queue/index.ts';
import type { Member } from '../member/member.ts';
import { asStep, findQueues, queueStoreOf } from '../member/queue-store.ts';

/** Folders below `queue/` that are examined in one namespace. */
const SEEKS_MAX = 10_000;

export interface Census {
  readonly queues: readonly (QueueReport & { readonly prefix: string; readonly name: string })[];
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
    const namespace = utf8Bytes(prefix);
    const store = queueStoreOf({ service, namespace, random, paced });
    const { names, hasMore } = await findQueues({ namespace, seeksMax: SEEKS_MAX }, (range) =>
      paced(asStep(() => member.state.rows()?.keys(range, 1)[0] ?? null)),
    );
    isWhole &&= !hasMore;
    for (const name of names) {
      try {
        queues.push({ prefix, name, ...(await reportOn(store, new Keys(name), {})) });
      } catch (error) {
        // The member is stopping or overloaded, or a compaction has overtaken the count.
        if (!(error instanceof KvError)) throw error;
        isWhole = false;
      }
    }
  }
  return { queues, isWhole };
}
