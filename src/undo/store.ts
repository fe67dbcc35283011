import {
  type Answer,
  decodeAnswer,
  encodeCommand,
  type KeyRange,
  type KeyValue,
  KvError,
  type KvService,
  keyAfter,
  type Range,
  type Reply,
  type RequestLimits,
  singleKey,
  type Txn,
  validateOperation,
} from '../api/index.ts';
import type { CallOptions, Clerk, Span } from '../client/index.ts';
import { assert } from '../lib/index.ts';
import { UNDO_LIMITS } from './limits.ts';

export type OldKey = Pick<KeyValue, 'key' | 'value' | 'lease'>;

/**
 * The keys of a range in the earlier state, in the order of their bytes. It is called for the plan,
 * and again for the writes. The bytes must stay valid, so a store's views need a copy.
 */
export type OldKeys = (range: KeyRange) => AsyncIterable<OldKey> | Iterable<OldKey>;

export interface GuardedWrite {
  readonly key: Uint8Array;
  /** Null deletes the key. */
  readonly value: Uint8Array | null;
  /** The key's expected last change. Null expects that the key is missing. */
  readonly modRevision: number | null;
}

/** The live cluster, with one user's rights. Every method may throw KvError. */
export interface UndoStore {
  /** The cluster's revision, and the last change of the range's first key, if it has one. */
  peek(range: KeyRange): Promise<{ revision: number; modRevision: number | null }>;
  scan(range: KeyRange, revision: number): AsyncIterable<KeyValue>;
  /** Writes all in one revision, or none if a key is not as expected. */
  write(writes: readonly GuardedWrite[]): Promise<{ succeeded: boolean; revision: number }>;
}

/** The old keys from the cluster's own history. */
export function keysAt(store: UndoStore, revision: number): OldKeys {
  return (range) => store.scan(range, revision);
}

/** The store as a client sees it. */
export function clerkStore(clerk: Clerk, calls: CallOptions = {}): UndoStore {
  const options = { ...calls, as: 'bytes' } as const;
  const spanOf = ({ from, to }: KeyRange): Span =>
    to === null ? { prefix: '', from } : { from, to };
  return {
    async peek(range) {
      const found = await clerk.range(spanOf(range), { ...options, limit: 1, keysOnly: true });
      return { revision: found.revision, modRevision: found.entries[0]?.modRevision ?? null };
    },
    scan: (range, revision) => clerk.scan(spanOf(range), { ...options, revision }),
    write(writes) {
      const compares = writes.map(({ key, modRevision }) => ({
        key,
        modRevision: modRevision ?? 0,
      }));
      const success = writes.map(({ key, value }) =>
        value === null ? { delete: key } : { put: key, value },
      );
      return clerk.txn({ compares, success }, options);
    },
  };
}

/** The store as a door of a member sees it. */
export function serviceStore(
  service: Pick<KvService, 'read' | 'execute'>,
  limits?: RequestLimits,
): UndoStore {
  const read = async (wanted: Omit<Range, 'type' | 'countOnly'>) => {
    const query: Range = { type: 'range', countOnly: false, ...wanted };
    const page = await ask((reply) =>
      service.read({ serializable: false, page: true, query }, reply),
    );
    assert(page.type === 'range', 'a range got another answer');
    return page;
  };
  return {
    async peek(range) {
      const { revision, kvs } = await read({ range, revision: null, limit: 1, keysOnly: true });
      return { revision, modRevision: kvs[0]?.modRevision ?? null };
    },
    async *scan({ from, to }, revision) {
      const wanted = { revision, limit: UNDO_LIMITS.pageKeysMax, keysOnly: false };
      for (let next: Uint8Array | null = from; next !== null; ) {
        const { kvs, more } = await read({ ...wanted, range: { from: next, to } });
        yield* kvs;
        const last = kvs.at(-1);
        next = more && last !== undefined ? keyAfter(last.key) : null;
      }
    },
    async write(writes) {
      const operation = txnOf(writes);
      const refusal = validateOperation(operation, limits);
      if (refusal !== null) throw new KvError(refusal.code, refusal.message);
      const command = encodeCommand({ type: 'operation', session: null, operation });
      const answer = await ask((reply) => service.execute(command, reply));
      assert(answer.type === 'txn', 'a transaction got another answer');
      return answer;
    },
  };
}

async function ask(send: (reply: Reply) => void): Promise<Answer> {
  const answer = decodeAnswer(await new Promise<Uint8Array>(send));
  if (answer.type === 'error') throw new KvError(answer.code, answer.message);
  return answer;
}

function txnOf(writes: readonly GuardedWrite[]): Txn {
  return {
    type: 'txn',
    compares: writes.map(({ key, modRevision }) => ({
      range: singleKey(key),
      relation: 'equal',
      operand: { target: 'modRevision', value: modRevision ?? 0 },
    })),
    success: writes.map(({ key, value }) =>
      value === null
        ? { type: 'delete', range: singleKey(key), prevKv: false }
        : { type: 'put', key, value, prevKv: false },
    ),
    failure: [],
  };
}
