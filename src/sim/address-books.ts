import type { MemberId } from '../raft/index.ts';
import type { Peer } from '../transport/index.ts';

interface Book {
  /** Null: it finds everybody. */
  readonly peers: ReadonlyMap<MemberId, string> | null;
  readonly removed: ReadonlySet<MemberId>;
}

const EVERYBODY: Book = { peers: null, removed: new Set() };

/**
 * Real member addresses, and each member's view of them. Two members are linked if one dials the
 * other's real address and neither considers the other removed.
 */
export class AddressBooks {
  readonly #places = new Map<MemberId, readonly string[]>();
  readonly #books = new WeakMap<object, Book>();

  /** Replaces a member's real addresses. */
  moveTo(id: MemberId, at: readonly Peer[]): void {
    this.#places.set(
      id,
      at.map(({ address }) => placeOf(address)),
    );
  }

  /** Updates a member's view. Removals are permanent. */
  note(endpoint: object, peers: readonly Peer[], removed: readonly MemberId[]): void {
    const before = this.#bookOf(endpoint).removed;
    this.#books.set(endpoint, {
      peers: new Map(peers.map(({ memberId, address }) => [memberId, placeOf(address)])),
      removed: new Set([...before, ...removed]),
    });
  }

  /** Copies some addresses from one member's view into another's. */
  copy(ids: readonly MemberId[], from: object, to: object): void {
    const { peers, removed } = this.#bookOf(to);
    const told = [...(this.#bookOf(from).peers ?? [])].filter(([id]) => ids.includes(id));
    if (peers !== null) this.#books.set(to, { peers: new Map([...peers, ...told]), removed });
  }

  turnsAway(endpoint: object, id: MemberId): boolean {
    return this.#bookOf(endpoint).removed.has(id);
  }

  finds(endpoint: object, id: MemberId): boolean {
    const { peers } = this.#bookOf(endpoint);
    return peers === null || this.#places.get(id)?.includes(peers.get(id) ?? '') === true;
  }

  #bookOf(endpoint: object): Book {
    return this.#books.get(endpoint) ?? EVERYBODY;
  }
}

function placeOf({ host, port }: Peer['address']): string {
  return `${host}:${port}`;
}
