import { SNAPSHOT_CHUNK } from '../../api/index.ts';
import { frameOf } from '../../client/connection/grpc-frames.ts';
import { GrpcServer } from '../../client/testing/grpc-server.ts';
import type { ExitCode } from '../exit.ts';
import { run } from '../program.ts';
import { TestHost } from './host.ts';

const CHUNK_BYTES = 64 * 1024;

/** Runs `snapshot save` against a member that sends these bytes, and then says that it is done. */
export async function save(
  bytes: Uint8Array,
  ...args: string[]
): Promise<{ readonly code: ExitCode; readonly host: TestHost }> {
  const server = await GrpcServer.start((stream) => {
    stream.respond(
      { ':status': 200, 'content-type': 'application/grpc' },
      { waitForTrailers: true },
    );
    stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }));
    for (let at = 0; at < bytes.length; at += CHUNK_BYTES) {
      const data = bytes.subarray(at, at + CHUNK_BYTES);
      stream.write(frameOf(SNAPSHOT_CHUNK.encode({ data, estimatedBytes: bytes.length })));
    }
    stream.end();
  });
  try {
    const host = new TestHost();
    const code = await run(['snapshot', 'save', ...args, '--endpoints', server.address], host);
    return { code, host };
  } finally {
    await server.close();
  }
}
