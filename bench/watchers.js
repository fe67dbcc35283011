/*
 * 10,000 watchers, of which 100 do not read. Those watch all keys, each on its own connection. The
 * others watch one prefix each, on 99 connections. The load is 1,000 puts of 256 bytes a second.
 * A second round replaces them with 9,900 watchers of two clerks.
 * An event's delay counts from the call of its put. See large-member.js for the flags.
 *
 *   npm run bench -- watchers
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { WATCH_REQUEST, WATCH_RESPONSE } from '../dist/api/etcd/watch.js';
import { Clerk } from '../dist/client/index.js';
import {
  connect,
  framed,
  keyOf,
  memoryMb,
  openCall,
  say,
  summary,
  under,
  withMember,
} from './large-member.js';

const WATCHERS_PER_STREAM = 100;
const PUTS = 8_000;
const GOALS = { delayMs: 50, memoryMb: 50 };

/** @typedef {import('./large-member.js').Member} Member */

/** @param {string[]} args @returns {Promise<number>} the exit code */
export async function benchWatchers(args) {
  const sessions = [];
  return await withMember(args, (member) =>
    measure(member, sessions).finally(() => {
      for (const session of sessions) session.destroy();
    }),
  );
}

/** @param {Member} member @param {import('node:http2').ClientHttp2Session[]} sessions */
async function measure(member, sessions) {
  const stalledCount = Math.round(100 * member.scale);
  const names = Array.from({ length: 99 * stalledCount }, (_, n) => keyOf('watched', n));
  const open = (ranges, onEvent) => {
    sessions.push(connect(member.cluster));
    return watch(sessions.at(-1), ranges, onEvent);
  };
  // The baseline is a warm member with the same load and one watcher.
  await open([under('watched')], () => {});
  await putSteadily(member, names);
  sessions.pop().destroy();
  const beforeMb = memoryMb(member);
  const delays = [];
  for (let at = 0; at < names.length; at += WATCHERS_PER_STREAM) {
    await open(names.slice(at, at + WATCHERS_PER_STREAM).map(under), ({ kv }) => {
      delays.push(performance.now() - Buffer.from(kv.value).readDoubleLE());
    });
  }
  let lateEvents = 0;
  const stalled = [];
  while (stalled.length < stalledCount) {
    stalled.push((await open([under('watched')], () => lateEvents++)).pause());
  }
  await putSteadily(member, names);
  await expectAllEvents(() => delays.length);
  const grownMb = memoryMb(member) - beforeMb;
  stalled[0].resume();
  await expectAllEvents(() => lateEvents);
  const { p99, text } = summary(delays);
  say(`${names.length + stalledCount} watchers, of which ${stalledCount} do not read`);
  return [
    say(`event delay: ${text}`, `p99 ≤ ${GOALS.delayMs} ms`, p99 <= GOALS.delayMs),
    say(`memory: ${grownMb} MB more`, `≤ ${GOALS.memoryMb} MB`, grownMb <= GOALS.memoryMb),
    await measureClerks(member, names, sessions),
  ];
}

/** @param {Member} member @param {string[]} names @param {{ destroy(): void }[]} sessions */
async function measureClerks(member, names, sessions) {
  for (const session of sessions.splice(0)) session.destroy();
  const { endpoints } = member.cluster;
  // One clerk keeps at most 8,192 polls at its member.
  const clerks = await Promise.all([0, 1].map(() => Clerk.connect({ endpoints })));
  const delays = [];
  const read = async (batches) => {
    for await (const { events } of batches) {
      for (const { entry } of events) {
        delays.push(performance.now() - Buffer.from(entry.value).readDoubleLE());
      }
    }
  };
  const open = (name, n) => clerks[n % 2].watch({ prefix: `${name}/` }, { as: 'bytes' });
  try {
    const watches = await Promise.all(names.map(open));
    const load = sleep(1_000).then(() => putSteadily(member, names));
    await Promise.race([
      Promise.all(watches.map(read)),
      load.then(() => expectAllEvents(() => delays.length)),
    ]);
  } finally {
    await Promise.all(clerks.map((clerk) => clerk.close()));
  }
  const { p99, text } = summary(delays);
  say(`${names.length} watchers of clerks`);
  return say(`event delay: ${text}`, `p99 ≤ ${GOALS.delayMs} ms`, p99 <= GOALS.delayMs);
}

/** One put a millisecond, however slow the answers. @param {Member} to @param {string[]} names */
async function putSteadily({ clerk }, names) {
  const startMs = performance.now();
  const puts = [];
  for (let n = 0; n < PUTS; n++) {
    if (startMs + n > performance.now()) await sleep(2);
    const value = Buffer.alloc(256);
    value.writeDoubleLE(performance.now());
    puts.push(clerk.put(`${names[(n * 7_919) % names.length]}/key`, value));
  }
  await Promise.all(puts);
}

/** @param {() => number} count */
async function expectAllEvents(count) {
  const endMs = performance.now() + 10_000;
  while (count() < PUTS && performance.now() < endMs) await sleep(10);
  if (count() !== PUTS) throw new Error(`${count()} events arrived instead of ${PUTS}`);
}

/**
 * Resolves with the stream when all its watchers exist.
 * @param {import('node:http2').ClientHttp2Session} session @param {object[]} ranges
 * @param {(event: object) => void} onEvent
 */
function watch(session, ranges, onEvent) {
  return new Promise((resolve, reject) => {
    const stream = openCall(session, 'Watch/Watch');
    let rest = Buffer.alloc(0);
    let created = 0;
    stream.on('error', reject);
    stream.on('data', (chunk) => {
      rest = Buffer.concat([rest, chunk]);
      while (rest.length >= 5 && rest.length >= 5 + rest.readUInt32BE(1)) {
        const end = 5 + rest.readUInt32BE(1);
        const response = WATCH_RESPONSE.decode(rest.subarray(5, end));
        rest = rest.subarray(end);
        if (response.canceled) reject(new Error(response.cancel_reason));
        if (response.created && ++created === ranges.length) resolve(stream);
        for (const event of response.events) onEvent(event);
      }
    });
    const requests = ranges.map((range) => WATCH_REQUEST.encode({ create_request: range }));
    stream.write(Buffer.concat(requests.map(framed)));
  });
}
