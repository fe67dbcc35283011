import {
  type Answer,
  type Changes,
  isInside,
  type KeyValue,
  type Operation,
  prefixRange,
  type Query,
  type Txn,
  type TxnOperation,
  type TxnOperationResult,
  validateOperation,
  validateQuery,
  withPrefix,
} from '../api/index.ts';
import { concatBytes } from '../lib/index.ts';
import { clarify } from './clarify.ts';
import { type Core, refuse } from './core.ts';
import type { ValueAs } from './text.ts';

/** The same connection and session, with `prefix` added to each key sent and cut from answers. */
export function namespaced(core: Core, prefix: Uint8Array, as: ValueAs): Core {
  const keys = new Prefixer(prefix);
  const { clock, random, events, suspensions } = core;
  return {
    as,
    clock,
    random,
    events,
    suspensions,
    waiters: core.waiters.within(prefix),
    get session() {
      return core.session;
    },
    get isClosed() {
      return core.isClosed;
    },
    get replacement() {
      return core.replacement;
    },
    endpointOf: core.endpointOf.bind(core),
    repeat: core.repeat.bind(core),
    ending: core.ending.bind(core),
    status: core.status.bind(core),
    onClose: core.onClose.bind(core),
    onReplaced: core.onReplaced.bind(core),
    close: core.close.bind(core),
    async write(what, operation, options) {
      // An empty key must be refused before the prefix makes it a valid one.
      refuse(what, validateOperation(operation), (message) => clarify(message, operation));
      const { seq, answer } = await core.write(what, keys.operation(operation), options);
      return { seq, answer: keys.answer(answer) };
    },
    async ask(what, query, options) {
      refuse(what, validateQuery(query));
      const inner = { ...query, query: keys.query(query.query) };
      return keys.answer(await core.ask(what, inner, options));
    },
    async poll(query, signal) {
      return keys.answer(await core.poll(keys.withRange(query), signal));
    },
  };
}

/** Translates requests into the namespace, and answers out of it. */
class Prefixer {
  readonly #prefix: Uint8Array;

  constructor(prefix: Uint8Array) {
    this.#prefix = prefix;
  }

  operation(operation: Operation): Operation {
    if (operation.type === 'txn') return this.#txn(operation);
    if ('key' in operation) return this.#withKey(operation);
    return 'range' in operation ? this.withRange(operation) : operation;
  }

  query(query: Query['query']): Query['query'] {
    if (query.type === 'txn') return this.#txn(query);
    return 'range' in query ? this.withRange(query) : query;
  }

  withRange<T extends Pick<Changes, 'range'>>(part: T): T {
    return { ...part, range: withPrefix(this.#prefix, part.range) };
  }

  answer(answer: Answer): Answer {
    switch (answer.type) {
      case 'put':
      case 'delete':
      case 'range':
      case 'txn':
        return this.#result(answer);
      case 'changes': {
        const events = answer.events.map(({ type, kv, prevKv }) => {
          return { type, kv: this.#cut(kv), prevKv: prevKv && this.#cut(prevKv) };
        });
        return { ...answer, events };
      }
      case 'leaseTimeToLive': {
        const all = prefixRange(this.#prefix);
        const inside = answer.keys.filter((key) => isInside(key, all));
        return { ...answer, keys: inside.map((key) => key.subarray(this.#prefix.length)) };
      }
      default:
        return answer;
    }
  }

  #withKey<T extends { readonly key: Uint8Array }>(part: T): T {
    return { ...part, key: concatBytes([this.#prefix, part.key]) };
  }

  #txn({ compares, success, failure }: Txn): Txn {
    return {
      type: 'txn',
      compares: compares.map((compare) => this.withRange(compare)),
      success: success.map((step) => this.#step(step)),
      failure: failure.map((step) => this.#step(step)),
    };
  }

  #step(step: TxnOperation): TxnOperation {
    if (step.type === 'txn') return this.#txn(step);
    if ('key' in step) return this.#withKey(step);
    if (step.type !== 'move') return this.withRange(step);
    const stripBytes = step.stripBytes + this.#prefix.length;
    return { ...this.withRange(step), stripBytes, to: concatBytes([this.#prefix, step.to]) };
  }

  #result(result: TxnOperationResult): TxnOperationResult {
    switch (result.type) {
      case 'put':
        return { ...result, prevKv: result.prevKv && this.#cut(result.prevKv) };
      case 'delete':
        return { ...result, prevKvs: result.prevKvs.map((kv) => this.#cut(kv)) };
      case 'range':
      case 'move':
        return { ...result, kvs: result.kvs.map((kv) => this.#cut(kv)) };
      case 'txn':
        return { ...result, results: result.results.map((each) => this.#result(each)) };
      case 'append':
      case 'increment':
        return result;
    }
  }

  #cut(kv: KeyValue): KeyValue {
    return { ...kv, key: kv.key.subarray(this.#prefix.length) };
  }
}
