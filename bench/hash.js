/*
 * HashKV of 1 GiB, and its effect on other requests. See large-member.js for the flags.
 *
 *   npm run bench -- hash
 */
import { call, fill, keyOf, say, sayLoadAlone, underLoad, withMember } from './large-member.js';

/** @param {string[]} args @returns {Promise<number>} the exit code */
export async function benchHash(args) {
  return await withMember(args, async (member) => {
    const keys = Math.round(2 ** 20 * member.scale);
    await fill(member, { keys, valueBytes: 1024, keyAt: (n) => keyOf('data', n) });
    await sayLoadAlone(member);
    const { ms, reads, text } = await underLoad(member, () => call(member, 'Maintenance/HashKV'));
    return [say(`HashKV: ${text}`, '≤ 5 s, reads p99 ≤ 20 ms', ms <= 5_000 && reads.p99 <= 20)];
  });
}
