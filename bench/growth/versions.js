/** Scenes in which one key has many versions. */
import { memberOf } from '../harness/clusters.js';
import { repeat } from '../harness/loops.js';
import { sized } from '../harness/options.js';
import { costOfCall, costWithSpace, row } from './meter.js';
import { DATA, HOUR_MS, newName } from './scene.js';

/** @import { Scene } from './scene.js' */

/** @type {Record<string, (scene: Scene) => Promise<void>>} */
export const VERSIONS = {
  async appends({ cluster, clerk }) {
    const { url } = memberOf(cluster, 0);
    /** @param {string} what @param {(key: string) => Promise<unknown>} append */
    const each = (what, append) =>
      row(`${what}, by appends to the key`, [1_000, 10_000], (calls, key = newName()) =>
        costWithSpace(url, calls, () => repeat({ calls, outstanding: 100 }, () => append(key))),
      );
    await each('an append', (key) => clerk.append(key, DATA));
    await each('an append in a transaction', (key) =>
      clerk.txn({ success: [{ append: key, value: DATA }] }),
    );
    await row(
      'a touch, by bytes of the value',
      [20_000, 200_000],
      async (bytes, key = newName()) => {
        await clerk.put(key, 'x'.repeat(bytes));
        const touch = () => clerk.touch(key, HOUR_MS);
        // The first one moves the value.
        await touch();
        return costWithSpace(url, 500, () => repeat({ calls: 500, outstanding: 10 }, touch));
      },
    );
    const watch = await clerk.watch('other', { prevKv: true });
    const watching = Array.fromAsync(watch);
    await each('an append beside a watch of another key', (key) => clerk.append(key, DATA));
    await watch.return();
    await watching;
  },

  async 'old-versions'({ clerk }) {
    const [many, few] = [sized({ full: 50_000, short: 1_000 }), sized({ full: 5_000, short: 100 })];
    /** Puts the keys `hot` and `quiet`. Then only `hot` changes. @param {number} calls */
    const changed = async (calls, own = clerk.within(`${newName()}/`)) => {
      await own.put('hot', DATA);
      const { revision } = await own.put('quiet', DATA);
      await repeat({ calls, outstanding: 500 }, () => own.put('hot', DATA));
      await own.put('quiet', DATA);
      return { own, revision };
    };
    await row(
      'a read of an old version, by later changes of its key',
      [few, many],
      async (size) => {
        const { own, revision } = await changed(size);
        return costOfCall(50, () => own.get('hot', { revision }));
      },
    );
    await row(
      'a watch from an old revision, by changes of other keys',
      [few, many],
      async (size) => {
        const { own, revision } = await changed(size);
        return costOfCall(50, async () => {
          for await (const _ of await own.watch('quiet', { fromRevision: revision + 1 })) break;
        });
      },
    );
  },
};
