import {
  type KeyRange,
  type KeyValue,
  KvError,
  type Range,
  type RangeResult,
  singleKey,
} from '../../api/index.ts';
import type { Connection } from './connection.ts';
import { nullOn } from './errors.ts';
import { read, readOf } from './kv.ts';

/** The keys of etcd at one revision. The first read chooses that revision. */
export class RevisionView {
  readonly etcd: Connection;
  #first: Promise<RangeResult> | null = null;

  constructor(etcd: Connection) {
    this.etcd = etcd;
  }

  /** Null if nothing was read. */
  async revision(): Promise<number | null> {
    return (await this.#first)?.revision ?? null;
  }

  /** The result carries the revision of the view. */
  async range(range: KeyRange, options: Partial<Range> = {}): Promise<RangeResult> {
    if (this.#first === null) {
      this.#first = read(this.etcd, readOf(range, options));
      return await this.#first;
    }
    const { revision } = await this.#first;
    const reading = read(this.etcd, readOf(range, { ...options, revision }));
    const result = await nullOn('COMPACTED', reading);
    if (result !== null) return { ...result, revision };
    // The clerk retries after this code, and the next view is newer.
    throw new KvError('OVERLOADED', `revision ${revision} was compacted while it was read`);
  }

  async get(key: Uint8Array): Promise<KeyValue | null> {
    return (await this.range(singleKey(key))).kvs[0] ?? null;
  }
}
