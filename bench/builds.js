import { startCluster } from './harness/clusters.js';
import { alternate, print } from './harness/figures.js';
import { costPerCall, GET, PUT } from './harness/load.js';
import { count, define, distOf, flag, settings, sized } from './harness/options.js';

export const benchmark = define({
  title: 'CPU time per call of several builds',
  method: `
  git worktree add ../before HEAD~1 && (cd ../before && npm ci); npm run build
  npm run bench -- builds ../before/dist dist
  npm run bench -- builds dist dist:--max-semi-space-size=64     flags for node, after colons

Three members of each build run at the same time. Their leaders get 1,000 outstanding calls in
turn. Ratios are to the first build. Without builds, it compares this one with itself, which
shows the noise.`,
  takesOperands: true,
  options: {
    get: flag('linearizable gets instead of puts'),
    rounds: count('rounds', { full: 8, short: 1 }),
    calls: count('calls a round', { full: 60_000, short: 200 }),
  },
  async run({ operands, get, rounds, calls }) {
    const sides = [];
    for (const name of operands.length > 0 ? operands : [settings.dist, settings.dist]) {
      const [dist = '', ...nodeFlags] = name.split(':');
      const cluster = await startCluster({
        dist: distOf(dist),
        nodeFlags,
        size: sized({ full: 3, short: 1 }),
      });
      if (get) await costPerCall(cluster, PUT, calls);
      sides.push({ name, cluster });
    }
    const figures = await alternate({ rounds, sides, warmsUp: true }, ({ cluster }) =>
      costPerCall(cluster, get ? GET : PUT, calls),
    );
    const [first] = sides;
    for (const side of sides) {
      console.log(side.name);
      for (const [label, figure] of /** @type {const} */ ([
        ['user', 'userUs'],
        ['system', 'systemUs'],
        ['all', 'cpuUs'],
      ])) {
        const baseline = first === undefined || side === first ? [] : figures(first, figure);
        print(`${label}, µs a call`, figures(side, figure), { baseline });
      }
    }
  },
});
