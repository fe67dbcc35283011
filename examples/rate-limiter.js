// A rate limiter as a replicated state machine: 10 requests an hour for each path, over all members.
//   export MEMBERS='{"a":"127.0.0.1:7001","b":"127.0.0.1:7002","c":"127.0.0.1:7003"}'
//   node rate-limiter.js a 8001 & node rate-limiter.js b 8002 & node rate-limiter.js c 8003 &
//   curl http://127.0.0.1:8001/alice
import { createServer } from 'node:http';
import { startReplica } from 'quorate/replica';

const [name, port] = process.argv.slice(2);
const rule = { limit: Number(process.env.LIMIT ?? 10), windowMs: 3_600_000 };
let windows = new Map();
const machine = {
  // The rule and the time come from the log, so every member decides alike.
  apply({ key, limit, windowMs }, { timeMs }) {
    for (const [oldest, { startMs }] of windows) {
      if (timeMs < startMs + windowMs) break;
      windows.delete(oldest);
    }
    if (!windows.has(key)) windows.set(key, { startMs: timeMs, used: 0 });
    return limit - ++windows.get(key).used;
  },
  save: () => [...windows],
  restore(saved) {
    windows = new Map(saved);
  },
};
const members = JSON.parse(process.env.MEMBERS);
const replica = await startReplica({ name, dataDir: `limiter-${name}`, members, machine });

const server = createServer(async (request, response) => {
  try {
    const left = await replica.execute({ key: request.url, ...rule });
    response.writeHead(left < 0 ? 429 : 200).end(`${Math.max(left, 0)} left\n`);
  } catch (error) {
    response.writeHead(503).end(`${error.message}\n`);
  }
});
server.listen(Number(port), '127.0.0.1', () => console.log(`port ${server.address().port}`));
throw await replica.stopped; // A failed member ends the process.
