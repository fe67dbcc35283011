/** Members of either store behind links, on disks whose syncs can be delayed. */
import { join } from 'node:path';
import { findFreePorts } from '../harness/build.js';
import { newDirectory } from '../harness/clean-up.js';
import { foreignServer, runCluster, serveCommand } from '../harness/clusters.js';
import { call, leaderOf } from '../harness/etcd-api.js';
import { PUT_REQUEST } from '../harness/messages.js';
import { settings } from '../harness/options.js';
import { Link } from './link.js';
import { SLOW_DISK_VARIABLES, SlowDisk } from './slow-disk.js';

/** @typedef {Awaited<ReturnType<typeof startDistantCluster>>} DistantCluster */

/**
 * Each member has a link on which its peers reach it. All clerks share one more link, whereas
 * `urls` lead to the members directly. Links and disks begin without any delay.
 * @param {object} plan
 * @param {import('../harness/clusters.js').Store} [plan.store]
 * @param {number} [plan.size]
 * @param {boolean} [plan.hasSlowDisks]
 * @param {object} [plan.flags]
 */
export async function startDistantCluster(plan) {
  const { store = 'quorate', size = 3, hasSlowDisks = false, flags = {} } = plan;
  const directory = newDirectory();
  const ports = await findFreePorts(2 * size);
  const clientLink = new Link();
  /** @param {number | undefined} port */
  const urlOf = (port) => `http://127.0.0.1:${port}`;
  const places = await Promise.all(
    ports.slice(0, size).map(async (port, at) => {
      const [link, peerPort] = [new Link(), ports[size + at] ?? 0];
      const farUrl = urlOf(await clientLink.relayTo(port));
      const peerUrl = urlOf(await link.relayTo(peerPort));
      const name = `m${at + 1}`;
      const disk = new SlowDisk(join(directory, `${name}.delay`));
      return { name, disk, link, port, peerPort, farUrl, peerUrl };
    }),
  );
  const members = places.map(({ name, disk, port, peerPort, farUrl, peerUrl }) => {
    const server = store === 'etcd' ? ['etcd'] : serveCommand({});
    const [program = '', ...words] = hasSlowDisks ? disk.wrap(server) : server;
    return foreignServer(program, {
      words,
      logPath: join(directory, `${name}.log`),
      isReady: async (signal) => (await fetch(`${urlOf(port)}/health`, { signal })).ok,
      options: { env: { PATH: process.env['PATH'], ...SLOW_DISK_VARIABLES } },
      flags: {
        name,
        'data-dir': join(directory, name),
        'listen-client-urls': urlOf(port),
        'advertise-client-urls': farUrl,
        'listen-peer-urls': urlOf(peerPort),
        'initial-advertise-peer-urls': peerUrl,
        'initial-cluster': places.map((each) => `${each.name}=${each.peerUrl}`).join(','),
        ...flags,
      },
    });
  });
  const urls = places.map(({ port }) => urlOf(port));
  const cluster = await runCluster({ store, dist: settings.dist, directory, urls, members });
  const links = places.map(({ link }) => link);
  return Object.assign(cluster, {
    clientLink,
    links,
    farUrls: places.map(({ farUrl }) => farUrl),
    /** @param {Parameters<Link['set']>[0]} distance */
    separate(distance) {
      for (const link of links) link.set(distance);
    },
    /** @param {number} syncMs @param {number} [only] One member's place; by default all. */
    delaySyncs(syncMs, only) {
      for (const { disk } of places.filter((_, at) => at === (only ?? at))) disk.delaySyncs(syncMs);
    },
  });
}

/** The leader, and one follower with its link. @param {DistantCluster} cluster */
export async function rolesOf(cluster) {
  const leader = await leaderOf(cluster);
  const at = (leader.at + 1) % cluster.members.length;
  const [member, url, link] = [cluster.members[at], cluster.urls[at], cluster.links[at]];
  if (!member || !url || !link) throw new Error('there is no follower');
  return { leader, follower: { member, url, link } };
}

/** A put through etcd's API. @param {string} url @param {string} key @param {Uint8Array} value */
export function put(url, key, value) {
  return call(url, '/etcdserverpb.KV/Put', PUT_REQUEST.encode({ key: Buffer.from(key), value }));
}
