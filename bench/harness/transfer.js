/** Observes a member that catches up by snapshot. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { post } from './etcd-api.js';
import { until } from './loops.js';

/** @param {string} url @param {number} revision */
export async function hasRevision(url, revision) {
  return (await post(url, 'maintenance/status', {})).header.revision >= revision;
}

/**
 * From the first chunk to the installation, by the member's log. It waits for the last line, which
 * may follow the new revision. It fails if the member caught up without a snapshot.
 * @param {import('./clusters.js').Cluster} cluster @param {string} member
 */
export async function transferMs({ directory }, member) {
  /** @param {string} text @returns {Promise<number>} */
  const timeOf = async (text) => {
    const { time } = await until(`'${text}' in the log of ${member}`, async () => {
      const lines = readFileSync(join(directory, `${member}.log`), 'utf8').match(/^\{.*$/gm) ?? [];
      return lines.map((line) => JSON.parse(line)).find(({ msg }) => msg === text);
    });
    return Date.parse(time);
  };
  return (await timeOf('snapshot: installed')) - (await timeOf('snapshot: receiving'));
}
