// Two workers of node:cluster embed a member each. The second also asks for the ports of the first.
// Usage: node cluster-workers.mjs URL_OF_QUORATE_SERVER
import cluster from 'node:cluster';
import { once } from 'node:events';

if (cluster.isPrimary) {
  const [first] = await once(cluster.fork(), 'message');
  const [second] = await once(cluster.fork({ TAKEN: JSON.stringify(first.urls) }), 'message');
  process.stdout.write(JSON.stringify({ first, second }), () => process.exit());
} else {
  const { startServer } = await import(process.argv[2]);
  const any = { listenClientUrls: ['http://127.0.0.1:0'], listenPeerUrls: ['http://127.0.0.1:0'] };
  const start = (urls) => startServer({ dataDir: { memory: true }, ...any, ...urls });
  const member = await start({});
  const codes = [];
  for (const [option, urls] of Object.entries(JSON.parse(process.env.TAKEN ?? '{}'))) {
    codes.push(
      await start({ [option]: urls }).then(
        () => 'started',
        ({ code }) => code,
      ),
    );
  }
  const urls = { listenClientUrls: member.clientUrls, listenPeerUrls: member.peerUrls };
  process.send({ urls, codes });
}
