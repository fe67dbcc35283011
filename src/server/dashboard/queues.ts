import {
  type Answer,
  decodeAnswer,
  encodeCommand,
  KvError,
  prefixRange,
  type Query,
  type RangeResult,
  type Reply,
  rangeWithin,
  validateOperation,
  validateQuery,
  within,
} from '../../api/index.ts';
import type { RangeOptions, Span } from '../../client/index.ts';
import { rangeOf, rangeOutcomeOf, txnOf } from '../../client/internal.ts';
import type { Done, FailedRow, Queues } from '../../dashboard/index.ts';
import { errorOf } from '../../etcd/index.ts';
import { assert, concatBytes, utf8Bytes } from '../../lib/index.ts';
import {
  countJobs,
  failedJobs,
  Keys,
  type QueueStore,
  queueNames,
  retryJob,
} from '../../recipes/queue/index.ts';
import { KeyCursor } from './cursor.ts';
import { type Asked, errorOfEdit, outdated } from './edits.ts';
import { DASHBOARD_LIMITS } from './limits.ts';
import { Reader } from './reader.ts';
import { base64 } from './request.ts';

/* The page's door to the recipe `queue`. The request's `key` is the namespace. */

const { rowsMax, queueSeeksMax } = DASHBOARD_LIMITS;

/** Lists the queues that the user may read whole. */
export async function listQueues(asked: Asked): Promise<Queues> {
  const reader = new Reader(asked.seen, asked.sources);
  const namespace = asked.request.prefix('key');
  const full = (key: string | Uint8Array): Uint8Array =>
    concatBytes([namespace, typeof key === 'string' ? utf8Bytes(key) : key]);
  let seeks = 0;
  const names = queueNames(async (prefix, from) => {
    if (++seeks > queueSeeksMax) return null;
    const range = { from: full(from), to: prefixRange(full(prefix)).to };
    const found = await asked.paced(new KeyCursor(reader, range, false).take());
    return found?.key.subarray(namespace.length) ?? null;
  });
  const rows: Queues['rows'][number][] = [];
  for await (const name of names) {
    const keys = new Keys(name);
    if (!reader.mayReadAll(prefixRange(full(keys.root)))) continue;
    if (rows.length === rowsMax) return { rows, hasMore: true };
    rows.push({ name, ...(await countJobs(storeOf(asked), keys, {}).catch(explain)) });
  }
  return { rows, hasMore: seeks > queueSeeksMax };
}

/** The page gets no data of jobs, only their keys. */
export async function listFailedJobs(
  asked: Asked,
): Promise<{ rows: FailedRow[]; hasMore: boolean }> {
  const { request } = asked;
  const keys = new Keys(request.text('name'));
  const options = {
    limit: rowsMax + 1,
    ...(request.has('after') && { after: request.text('after') }),
  };
  const rows: FailedRow[] = [];
  try {
    for await (const job of failedJobs(storeOf(asked), keys, options)) {
      const { id, group, attempts, error, failedAt } = job;
      const key = base64(concatBytes([request.prefix('key'), utf8Bytes(keys.failed + id)]));
      rows.push({ id, key, group, attempts, error, atMs: failedAt.getTime() });
    }
  } catch (error) {
    explain(error);
  }
  return { rows: rows.slice(0, rowsMax), hasMore: rows.length > rowsMax };
}

export async function retryFailedJob(asked: Asked): Promise<Done> {
  const [keys, id] = [new Keys(asked.request.text('name')), asked.request.text('id')];
  if (await retryJob(storeOf(asked), keys, id, {}).catch(explain)) {
    return { text: 'The job is back in its queue.' };
  }
  throw outdated('the job is no longer among the failed ones');
}

/** Reads come from this member's copy, so they need no leader. The user's rights apply. */
function storeOf({ seen: { service }, request }: Asked): QueueStore {
  const namespace = request.prefix('key');
  const read = async (span: Span, options: RangeOptions, page: boolean): Promise<RangeResult> => {
    const range = rangeWithin(rangeOf(span, options), namespace);
    const query: Query = { serializable: true, query: range, ...(page && { page }) };
    const refusal = validateQuery(query);
    if (refusal !== null) throw errorOf(refusal);
    const answer = await ask((reply) => service.read(query, reply));
    assert(answer.type === 'range', 'a range got another answer');
    const kvs = answer.kvs.map((kv) => ({ ...kv, key: kv.key.subarray(namespace.length) }));
    return { ...answer, kvs };
  };
  return {
    range: async (span, options) => rangeOutcomeOf(await read(span, options, false), 'text'),
    async *scan({ prefix, from: first }, { limit }) {
      for (let [from, left] = [first, limit]; left > 0; ) {
        const page = await read({ prefix, from }, { limit: left }, true);
        const { entries, more } = rangeOutcomeOf(page, 'text');
        yield* entries;
        if (!more) return;
        [from, left] = [`${entries.at(-1)?.key}\0`, left - entries.length];
      }
    },
    async txn(wanted) {
      const operation = within(txnOf(wanted, 'text'), namespace);
      const refusal = validateOperation(operation);
      if (refusal !== null) throw errorOf(refusal);
      const command = encodeCommand({ type: 'operation', session: null, operation });
      const answer = await ask((reply) => service.execute(command, reply));
      assert(answer.type === 'txn', 'a transaction got another answer');
      return answer;
    },
  };
}

async function ask(send: (reply: Reply) => void): Promise<Answer> {
  const answer = decodeAnswer(await new Promise<Uint8Array>(send));
  if (answer.type === 'error') throw errorOfEdit(answer);
  return answer;
}

function explain(error: unknown): never {
  throw error instanceof KvError ? errorOfEdit(error) : error;
}
