/*
 * Gives back 2 of 4 GB under load: deletes every other hundred keys, compacts and defragments.
 * Needs 7 GB of disk space. See large-member.js for the flags.
 *
 *   npm run bench -- defragment
 */
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { COMPACTION_REQUEST } from '../dist/api/etcd/kv.js';
import {
  call,
  fillDirectly,
  keyOf,
  range,
  say,
  sayLoadAlone,
  under,
  underLoad,
  withMember,
} from './large-member.js';

const GROUP_KEYS = 100;
const PAUSE_GOAL_MS = 20;

/** @param {string[]} args @returns {Promise<number>} the exit code */
export async function benchDefragment(args) {
  return await withMember(args, async (member) => {
    const groups = 2 * Math.round(2_500 * member.scale);
    const keys = groups * GROUP_KEYS;
    const keyAt = (n) => keyOf(keyOf('data', Math.floor(n / GROUP_KEYS)), n);
    await fillDirectly(member, { keys, valueBytes: 8_000, keyAt });
    await sayLoadAlone(member);
    const beforeMb = stateMb(member.directory);
    const steps = {
      async delete() {
        for (let group = 0; group < groups; group += 2) {
          await member.clerk.delete({ prefix: keyOf('data', group) });
        }
      },
      async compact() {
        const { revision } = (await range(member, under('none'))).header;
        await call(member, 'KV/Compact', COMPACTION_REQUEST.encode({ revision, physical: true }));
      },
      defragment: () => call(member, 'Maintenance/Defragment'),
    };
    const results = [];
    for (const [name, step] of Object.entries(steps)) {
      const { reads, text } = await underLoad(member, step);
      const isMet = reads.max <= PAUSE_GOAL_MS;
      results.push(say(`${name}: ${text}`, `pause ≤ ${PAUSE_GOAL_MS} ms`, isMet));
    }
    const { count } = await range(member, { ...under('data'), count_only: true });
    if (count !== keys / 2) throw new Error(`${count} keys are left instead of ${keys / 2}`);
    const afterMb = stateMb(member.directory);
    const sizes = `the state took ${beforeMb} MB, and now takes ${afterMb} MB`;
    return [...results, say(sizes, '≤ 55 %', afterMb <= 0.55 * beforeMb)];
  });
}

/** @param {string} directory */
function stateMb(directory) {
  const names = readdirSync(directory, { recursive: true }).filter((name) => /\.lmdb$/.test(name));
  const blocks = names.reduce((sum, name) => sum + statSync(join(directory, name)).blocks, 0);
  return Math.round((512 * blocks) / 1e6);
}
