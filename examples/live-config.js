// Settings that every process reads from memory, and that change without a restart.
//   node live-config.js                  prints the settings whenever they change
//   node live-config.js pageSize 50      changes one; the value is JSON
import { Clerk } from 'quorate';

const endpoints = process.env.QUORATE_ENDPOINTS ?? '127.0.0.1:2379,127.0.0.1:22379,127.0.0.1:32379';
const clerk = await Clerk.connect({ endpoints, requestTimeoutMs: 60_000 });
const config = clerk.within('config/');
const [name, value] = process.argv.slice(2);

if (name === undefined) {
  const settings = await config.follow({ prefix: '' }, { as: 'json' });
  const print = () => console.log(JSON.stringify(Object.fromEntries(settings)));
  settings.on('change', print);
  // The map keeps its last values while the cluster is unreachable.
  settings.on('stale', () => console.log('stale'));
  settings.on('fresh', () => console.log('fresh'));
  print();
} else {
  try {
    await config.put(name, JSON.parse(value), { as: 'json' });
  } finally {
    await clerk.close();
  }
}
