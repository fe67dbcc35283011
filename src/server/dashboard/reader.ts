import {
  type AccessNeed,
  type AuthState,
  type Caller,
  isInside,
  type KeyRange,
  type KvError,
  type KvService,
  prefixRange,
} from '../../api/index.ts';
import { errorOf } from '../../etcd/index.ts';
import { type Rights, StateView } from '../../kv/index.ts';
import { EMPTY_BYTES } from '../../lib/index.ts';

const ALL = [prefixRange(EMPTY_BYTES)];

/** The member, as the calling user may use it. */
export interface Seen {
  /** Null if nobody has to log in. */
  readonly caller: Caller | null;
  readonly auth: AuthState;
  readonly service: KvService;
  /** Counts the user's watches. `open` returns a refusal at the limit. */
  readonly watches?: { open(): KvError | null; close(): void };
  refusalOf(need: AccessNeed): KvError | null;
  /** A `StateView`; null once the member is closed. */
  rows(): unknown;
}

/** This member's rows, and one user's rights when the read began. Reads need no leader. */
export class Reader {
  /** Null if nobody has to log in. */
  readonly user: string | null;
  readonly rights: Rights;
  readonly #seen: Seen;

  /** @throws GrpcError if the login is no longer valid. */
  constructor(seen: Seen) {
    this.#seen = seen;
    this.user = seen.caller?.user ?? null;
    const { rows } = this;
    const refusal = seen.refusalOf('root');
    if (refusal !== null && refusal.code !== 'PERMISSION_DENIED') throw errorOf(refusal);
    const rights =
      refusal === null ? { isRoot: true, read: ALL, write: ALL } : rows.rights(this.user ?? '');
    if (rights === null) throw errorOf({ code: 'TOKEN_INVALID', message: '' });
    this.rights = rights;
  }

  /** Valid in this turn. @throws GrpcError if the member is closed. */
  get rows(): StateView {
    const rows = this.#seen.rows();
    if (rows instanceof StateView) return rows;
    throw errorOf({ code: 'STOPPING', message: '' });
  }

  mayRead(key: Uint8Array): boolean {
    return this.rights.read.some((range) => isInside(key, range));
  }

  mayReadAll(range: KeyRange): boolean {
    return this.#seen.refusalOf({ read: range }) === null;
  }

  /** @throws GrpcError PERMISSION_DENIED */
  demand(key: Uint8Array): void {
    if (!this.mayRead(key)) throw errorOf({ code: 'PERMISSION_DENIED', message: '' });
  }
}
