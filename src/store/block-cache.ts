import { BLOCK_BYTES_MAX, groupOf, isSameGroup, type Packing } from './packing.ts';

/*
 * A row in a block costs a search, a copy of the whole block and its checksum. The values of a list
 * lie in the order of their writes, so a list, or a compaction, meets each block many times. This
 * cache keeps verified blocks. A block's place follows from its key, so consecutive blocks never
 * displace each other, and a miss allocates no buffer.
 *
 * A place belongs to one view, whose rows never change. So nothing needs to be invalidated. All
 * views of a thread share the places, which take memory only once they are used.
 */

/** 4 MiB, or the small changes of 16,384 revisions. */
const PLACES = 1_024;

/** Reads and verifies a block. The bytes may change with the next read. */
type Load = (table: number, group: Uint8Array) => Uint8Array | null;

interface Place {
  readonly owner: number;
  readonly table: number;
  readonly group: Uint8Array;
  readonly block: Uint8Array | null;
}

let shared: { readonly memory: Uint8Array; readonly places: (Place | null)[] } | null = null;
let owners = 0;

/** The blocks of one view. */
export class BlockCache {
  /** A number, so that a place does not keep a closed view alive. */
  readonly #owner = ++owners;
  readonly #load: Load;

  constructor(load: Load) {
    this.#load = load;
  }

  /** The block of a row's group; null for none. It is valid until the next read of any view. */
  blockOf(table: number, packing: Packing, key: Uint8Array): Uint8Array | null {
    shared ??= {
      memory: new Uint8Array(PLACES * BLOCK_BYTES_MAX),
      places: new Array(PLACES).fill(null),
    };
    const at = placeOf(packing, key);
    const known = shared.places[at];
    if (known?.owner === this.#owner && known.table === table) {
      if (isSameGroup(packing, known.group, key)) return known.block;
    }
    const group = groupOf(packing, key);
    const loaded = this.#load(table, group);
    if (loaded !== null && loaded.length > BLOCK_BYTES_MAX) return loaded;
    const start = at * BLOCK_BYTES_MAX;
    const block = loaded && shared.memory.subarray(start, start + loaded.length);
    if (loaded !== null) block?.set(loaded);
    shared.places[at] = { owner: this.#owner, table, group, block };
    return block;
  }
}

/** The low bits of the group's number. */
function placeOf({ prefixBytes, freeBits }: Packing, key: Uint8Array): number {
  let number = 0;
  for (let at = Math.max(0, prefixBytes - 3); at < prefixBytes; at++) {
    number = (number << 8) | (key[at] as number);
  }
  return (number >> freeBits) % PLACES;
}
