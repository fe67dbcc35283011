/** Writes a large state without a member, as the import of an etcd file does. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { promisify } from 'node:util';
import { loadStorage } from '../harness/build.js';
import { keyOf } from '../harness/loops.js';

/** The keys lie under this many prefixes of equal size. */
export const PREFIXES = 20;
const CHANGES_PER_REVISION = 100;
const FLUSH_BYTES = 2 * 2 ** 20;

const { io, kv, store } = await loadStorage();

/** @param {number} at 0 … PREFIXES − 1 */
export function prefixOf(at) {
  return `key/${String(at).padStart(2, '0')}`;
}

/** @param {string} directory */
export function openState(directory) {
  const parts = { disk: io.systemDisk, engines: store.lmdbEngines(), log: io.silentLog };
  return store.openStateHome({ ...parts, directory, packed: kv.PACKED_TABLES });
}

/**
 * Every other key also has an older value of twice the size, so half of the bytes are history.
 * @param {string} directory @param {{ keys: number, mib: number }} size
 */
export async function fillState(directory, { keys, mib }) {
  const home = await openState(directory);
  const fresh = await home.create();
  const rows = new NewRows();
  const flush = () => promisify(fresh.engine.commit).call(fresh.engine, rows.take());
  const state = new kv.StateImport(rows);
  const bytesPerKey = (mib * 2 ** 20) / keys;
  let valueBytes = Math.ceil(bytesPerKey / 3);
  let revision = 1;
  let flushing = Promise.resolve();
  let bytes = 0;
  for (let first = 0; first < keys; first += CHANGES_PER_REVISION) {
    const group = Array.from({ length: Math.min(CHANGES_PER_REVISION, keys - first) }, (_, at) => {
      const key = Buffer.from(
        keyOf(prefixOf(Math.floor(((first + at) * PREFIXES) / keys)), first + at),
      );
      return new Uint8Array(key.buffer, key.byteOffset, key.length);
    });
    const older = new Uint8Array(2 * valueBytes).fill(118);
    const value = older.subarray(valueBytes);
    revision++;
    for (const [sub, key] of group.filter((_, at) => at % 2 === 1).entries()) {
      const after = { createRevision: revision, version: 1, lease: null, value: older };
      state.addChange({ revision, sub, key, after });
    }
    revision++;
    for (const [sub, key] of group.entries()) {
      const after = {
        createRevision: revision - (sub % 2),
        version: 1 + (sub % 2),
        lease: null,
        value,
      };
      state.addChange({ revision, sub, key, after });
    }
    bytes += group.length * older.length;
    // LMDB's thread writes meanwhile, but it needs turns to get its work.
    await nextTurn();
    if (bytes < FLUSH_BYTES) continue;
    bytes = 0;
    await flushing;
    // Pages are partly empty, so the size of the values follows the size of the file.
    const isBehind = fresh.engine.usage().usedBytes < first * bytesPerKey;
    valueBytes = Math.ceil(bytesPerKey * (isBehind ? 0.42 : 0.28));
    flushing = flush();
  }
  await flushing;
  state.finish({ revision, compactRevision: 0, index: 1, term: 1 });
  await flush();
  await fresh.adopt();
  await home.close();
}

/**
 * Collects the rows of one commit. It finds a key by identity and never searches the file, because
 * all changes of a key lie in one commit.
 */
class NewRows {
  /** @type {Map<Uint8Array, Uint8Array>} */
  #keys = new Map();
  /** @type {{ table: string, key: Uint8Array, value: Uint8Array }[]} */
  #others = [];

  /** @param {string} table @param {Uint8Array} key */
  get(table, key) {
    return table === 'keys' ? (this.#keys.get(key) ?? null) : null;
  }

  /** @param {string} table @param {Uint8Array} key @param {Uint8Array} value */
  put(table, key, value) {
    if (table === 'keys') this.#keys.set(key, value.slice());
    else this.#others.push({ table, key: key.slice(), value: Buffer.from(value) });
  }

  remove() {
    throw new Error('filling removes no row');
  }

  range() {
    return [];
  }

  count() {
    return 0;
  }

  close() {}

  take() {
    const rows = this.#others.splice(0);
    for (const [key, value] of this.#keys) rows.push({ table: 'keys', key, value });
    this.#keys.clear();
    return rows;
  }
}
