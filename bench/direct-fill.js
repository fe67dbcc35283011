/* Adds keys to the state of a stopped member. This is several times faster than putting them. */
import { silentLog, systemDisk } from '../dist/io/index.js';
import { KvStateMachine } from '../dist/kv/index.js';
import {
  readCounters,
  readPositionRow,
  writeCounters,
  writePositionRow,
} from '../dist/kv/position.js';
import { ABSENT, changeKey, writeKeyRow, writeUpdate } from '../dist/kv/rows.js';
import {
  COUNTERS_KEY,
  PACKED_TABLES,
  POSITION_KEYS,
  POSITION_TABLE,
  Tables,
} from '../dist/kv/tables.js';
import { ByteWriter } from '../dist/lib/index.js';
import { lmdbEngines, openStateHome } from '../dist/store/index.js';

const FLUSH_BYTES = 8 * 1024 * 1024;

/** @typedef {{ keys: number, valueBytes: number, keyAt: (n: number) => string }} NewKeys */

/** Each key gets its own revision. @param {string} directory @param {NewKeys} newKeys */
export async function fillState(directory, { keys, valueBytes, keyAt }) {
  const place = { disk: systemDisk, engines: lmdbEngines(), log: silentLog, directory };
  const home = await openStateHome({ ...place, packed: PACKED_TABLES });
  const store = home.current;
  const flush = () =>
    new Promise((done, fail) => store.flush((error) => (error === null ? done() : fail(error))));
  const writer = new ByteWriter();
  const row = (write, fields, tail = null) => {
    writer.clear();
    write(writer, fields);
    if (tail !== null) writer.raw(tail);
    return writer.view();
  };
  try {
    const { level, revision: base } = new KvStateMachine({ store });
    const position = readPositionRow(store.get(POSITION_TABLE, POSITION_KEYS.applied));
    const tables = new Tables(store);
    tables.restoreHash(position.hash);
    const value = new Uint8Array(valueBytes).fill(118);
    for (let n = 0; n < keys; n++) {
      const key = new Uint8Array(Buffer.from(keyAt(n)));
      const revision = base + n + 1;
      const after = {
        createRevision: revision,
        modRevision: revision,
        modSub: 0,
        version: 1,
        lease: null,
      };
      const change = row(writeUpdate, { key, before: ABSENT, after }, value);
      tables.put('history', changeKey({ revision, sub: 0 }), change, null);
      tables.put('keys', key, row(writeKeyRow, after), null);
      if (store.unflushedBytes >= FLUSH_BYTES) await flush();
    }
    const was = tables.get('counters', COUNTERS_KEY);
    const counters = { ...readCounters(was), revision: base + keys };
    tables.put('counters', COUNTERS_KEY, row(writeCounters, counters), was);
    const applied = row(writePositionRow, { ...position, hash: tables.saveHash(), level });
    store.put(POSITION_TABLE, POSITION_KEYS.applied, applied);
    await flush();
  } finally {
    await home.close();
  }
}
