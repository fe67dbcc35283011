import { once } from 'node:events';
import { createServer as createHttp2Server } from 'node:http2';
import { type AddressInfo, createServer, type Server } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { limitUser } from '../index.ts';

async function addressOf(server: Server): Promise<string> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test('a change has an unknown outcome if any member may have taken it', async () => {
  const refusing = await addressOf(createServer((socket) => socket.destroy()));
  const dying = await addressOf(
    createHttp2Server().on('stream', (stream) =>
      stream.on('data', () => stream.session?.destroy()),
    ),
  );
  for (const endpoints of [`${refusing},${dying}`, `${dying},${refusing}`]) {
    const changed = limitUser({ endpoints }, 'ann', { watches: 1 });
    await expect(changed).rejects.toMatchObject({ code: 'CONNECTION_LOST', outcome: 'unknown' });
  }
});
