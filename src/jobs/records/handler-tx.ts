import type { CallOptions, Transaction } from '../../client/index.ts';
import { internalsOf } from '../../client/internal.ts';
import type { Keys, Located } from '../format/index.ts';

/** Runs a read of the transaction. `isOwn`: the queue makes it, and ignores its result. */
export type AroundRead = <T>(read: () => Promise<T>, isOwn: boolean) => Promise<T>;

/** Repeats a call of the queue. False if the handler has seen an outcome that is now wrong. */
type Replan = (calls: CallOptions) => Promise<boolean>;

type Writer = Pick<Transaction, 'step' | 'require'>;

const byTx = new WeakMap<object, HandlerTx>();

/** The transaction of a handler or a step, with the use that was made of it. */
export class HandlerTx {
  /** If false, the job's completion can share a command. */
  isUsed = false;
  /** If false, only the fence can fail the commit, so the handler will not run again. */
  mayConflict = false;
  /** False once the result is stored. */
  isOpen = true;
  /** The queue has begun to plan its own writes again so often, after conflicts of its keys. */
  replans = 0;
  isReplanning = false;
  /** Its job. */
  readonly taken: Located;
  /** The size of the jobs that it adds, by the root of their queue. */
  added: Map<string, { readonly keys: Keys; readonly bytes: number }> | null = null;
  readonly #inner: Transaction;
  readonly #around: AroundRead;
  readonly #check: (tx: HandlerTx) => void;
  #shown: Transaction | null = null;
  #writer: Writer | null = null;
  readonly #calls: Replan[] = [];

  /** `check` may refuse each use. */
  constructor(
    taken: Located,
    inner: Transaction,
    around: AroundRead,
    check: (tx: HandlerTx) => void,
  ) {
    this.taken = taken;
    this.#check = check;
    this.#inner = inner;
    this.#around = around;
  }

  /** Null for a transaction that belongs to no job. */
  static of(tx: object): HandlerTx | null {
    return byTx.get(tx) ?? null;
  }

  /** The `tx` that the application gets. */
  get shown(): Transaction {
    if (this.#shown === null) {
      this.#shown = new Proxy(this.#inner, { get: (_, name) => this.#member(name) });
      byTx.set(this.#shown, this);
    }
    return this.#shown;
  }

  /** Reads a key that nobody writes. */
  fixRevision(key: string): Promise<unknown> {
    if (this.isReplanning) return Promise.resolve();
    return this.#around(() => this.#inner.get(key), true);
  }

  /** The transaction for one of the queue's own writes. Its cause must be known to `onReplan`. */
  writerFor(method: keyof Writer): Writer {
    if (!this.isReplanning) this.#check(this);
    this.isUsed = true;
    this.mayConflict ||= method === 'require';
    this.#writer ??= internalsOf(this.#inner).revisable((calls) => this.#replan(calls));
    return this.#writer;
  }

  noteAdd(keys: Keys, bytes: number): void {
    this.added ??= new Map();
    this.added.set(keys.root, { keys, bytes: bytes + (this.added.get(keys.root)?.bytes ?? 0) });
  }

  onReplan(call: Replan): void {
    this.#calls.push(call);
  }

  async #replan(calls: CallOptions): Promise<boolean> {
    this.replans++;
    this.isReplanning = true;
    try {
      for (const call of this.#calls) if (!(await call(calls))) return false;
      return true;
    } finally {
      this.isReplanning = false;
    }
  }

  #member(name: string | symbol): unknown {
    const member: unknown = Reflect.get(this.#inner, name);
    if (typeof member !== 'function') return member;
    return (...given: unknown[]): unknown => {
      this.#check(this);
      const isRead = name === 'get' || name === 'range';
      this.isUsed = true;
      this.mayConflict ||= isRead || name === 'require';
      const call = () => member.apply(this.#inner, given);
      return isRead ? this.#around(call, false) : call();
    };
  }
}
