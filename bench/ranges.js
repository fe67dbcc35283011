/*
 * Ranges with a limit in ten million keys, compared with the same in 10,000. Every answer's count
 * is checked. See large-member.js for the flags.
 *
 *   npm run bench -- ranges
 */
import {
  fillDirectly,
  keyOf,
  memoryMb,
  range,
  say,
  summary,
  timeOf,
  under,
  withMember,
} from './large-member.js';

const FEW_KEYS = 10_000;
const PAGE_KEYS = 500;
const POLLS = 300;
const RATIO_GOAL = 2;

/** @typedef {import('./large-member.js').Member} Member */
/** @typedef {{ name: string, keys: number, deleted: number }} Prefix */

/** @param {string[]} args @returns {Promise<number>} the exit code */
export async function benchRanges(args) {
  return await withMember(args, async (member) => {
    const keys = Math.round(10_000_000 * member.scale);
    const warm = { name: 'warm', keys: FEW_KEYS, deleted: 0 };
    const few = { ...warm, name: 'few' };
    const many = { name: 'many', keys, deleted: keys > 200_000 ? 100_000 : FEW_KEYS };
    for (const prefix of [warm, few, many]) {
      const keyAt = (n) => keyOf(prefix.name, n);
      await fillDirectly(member, { ...prefix, valueBytes: 128, keyAt });
    }
    const firstMs = await timeOf(() => range(member, { ...under('many'), limit: 1 }));
    say(`the first count took ${firstMs.toFixed(0)} ms; the member holds ${memoryMb(member)} MB`);
    const works = {
      [`a page of ${PAGE_KEYS} at a past revision`]: readPages,
      [`the first key after ${many.deleted} deletions`]: pollHead,
    };
    const results = [];
    for (const [name, work] of Object.entries(works)) {
      await work(member, warm);
      const small = await work(member, few);
      const large = await work(member, many);
      const text = `${name}: ${large.text}; among ${FEW_KEYS} keys: ${small.text}`;
      results.push(say(text, `p50 ≤ ${RATIO_GOAL} ×`, large.p50 <= RATIO_GOAL * small.p50));
    }
    await putRate(member, warm);
    for (const prefix of [few, many]) {
      say(`random puts among ${prefix.keys} keys: ${await putRate(member, prefix)} a second`);
    }
    return results;
  });
}

/** With 1,000 outstanding. @param {Member} member @param {Prefix} prefix */
async function putRate({ clerk }, { name, keys }) {
  const value = new Uint8Array(128);
  const endMs = performance.now() + 4_000;
  let puts = 0;
  const write = async () => {
    while (performance.now() < endMs) await clerk.put(keyOf(name, (puts++ * 7_919) % keys), value);
  };
  const ms = await timeOf(() => Promise.all(Array.from({ length: 1_000 }, write)));
  return Math.round((1000 * puts) / ms);
}

/** Lists as Kubernetes does, while keys change. @param {Member} member @param {Prefix} prefix */
async function readPages(member, { name, keys }) {
  const request = { ...under(name), limit: PAGE_KEYS, revision: 0 };
  const times = [];
  for (let seen = 0; seen < FEW_KEYS; seen += PAGE_KEYS) {
    const { kvs, header } = await timedRange(member, request, { count: keys - seen, times });
    request.key = Buffer.concat([kvs.at(-1).key, Buffer.of(0)]);
    request.revision ||= header.revision;
    await member.clerk.put(keyOf(name, keys - 1), 'changed');
  }
  return summary(times);
}

/** Takes jobs from the head of a queue. @param {Member} member @param {Prefix} prefix */
async function pollHead(member, { name, keys, deleted }) {
  for (let n = 0; n < deleted; n += 1_000) {
    await member.clerk.delete({ prefix: keyOf(name, n).slice(0, -3) });
  }
  const times = [];
  for (let n = deleted; n < deleted + POLLS; n++) {
    await timedRange(member, { ...under(name), limit: 1 }, { count: keys - n, times });
    await member.clerk.delete(keyOf(name, n));
  }
  return summary(times);
}

/** @param {Member} member @param {object} request @param {{ count: number, times: number[] }} to */
async function timedRange(member, request, { count, times }) {
  const startMs = performance.now();
  const answer = await range(member, request);
  times.push(performance.now() - startMs);
  if (answer.count !== count) throw new Error(`the count is ${answer.count} instead of ${count}`);
  return answer;
}
