import { startDistantCluster } from './distance/cluster.js';
import { loadRecipes } from './harness/build.js';
import { connect } from './harness/clusters.js';
import { alternate, print } from './harness/figures.js';
import { count, define, distOf, settings } from './harness/options.js';

/** @typedef {import('../src/client/index.ts').Transaction} Transaction */

/** @type {Record<string, (item: number, tx: Pick<Transaction, 'put' | 'append'>) => unknown>} */
const WRITES = {
  put: (item, tx) => tx.put(`row/${item}`, `line ${item}`),
  append: (item, tx) => tx.append('report', `${item % 10}`),
};

export const benchmark = define({
  title: 'a batch of small items, near and far, beside a loop of single writes',
  method: `
  npm run bench -- batch ../before/dist dist

One member runs. The clients of the given builds take turns, with ratios to the first. A relay adds
the distance. The loop awaits each write, and is measured with 30 items.`,
  takesOperands: true,
  options: {
    items: count('items of a batch', { full: 10_000, short: 50 }),
    distance: count('round trip of the distant client, ms', { full: 100, short: 2 }),
    rounds: count('rounds', { full: 3, short: 1 }),
  },
  async run({ operands, items, distance, rounds }) {
    const cluster = await startDistantCluster({ size: 1 });
    const sides = [];
    for (const name of operands.length > 0 ? operands : [settings.dist]) {
      const dist = distOf(name);
      const clerk = await connect({ ...cluster, dist, urls: cluster.farUrls });
      sides.push({ name, clerk, batch: (await loadRecipes(dist)).batch });
    }
    let runs = 0;
    for (const roundTripMs of [0, distance]) {
      cluster.clientLink.set({ roundTripMs });
      for (const [kind, write] of Object.entries(WRITES)) {
        const figures = await alternate({ rounds, sides }, async ({ clerk, batch }) => {
          const view = clerk.within(`${runs++}/`);
          const loop = await perSecond(30, async (all) => {
            for (const item of all) await write(item, view);
          });
          return { loop, batch: await perSecond(items, (all) => batch(view, 'b', all, write)) };
        });
        console.log(`${kind}, ${roundTripMs} ms`);
        for (const [at, side] of sides.entries()) {
          const baseline = at === 0 || sides[0] === undefined ? [] : figures(sides[0], 'batch');
          print(`${side.name}: items a second`, figures(side, 'batch'), { baseline });
          print(`${side.name}: the same in a loop`, figures(side, 'loop'));
        }
      }
    }
  },
});

/** @param {number} length @param {(items: number[]) => Promise<unknown>} run */
async function perSecond(length, run) {
  const [items, sinceMs] = [[...Array(length).keys()], performance.now()];
  await run(items);
  return (1_000 * length) / (performance.now() - sinceMs);
}
