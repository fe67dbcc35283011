import { execFileSync } from 'node:child_process';
import {
  createReadStream,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { SNAPSHOT_CHUNK } from '../../api/index.ts';
import { frameOf } from '../../client/connection/grpc-frames.ts';
import { GrpcServer } from '../../client/testing/grpc-server.ts';
import { makeSnapshot } from '../../server/testing/snapshot.ts';
import { EXIT, type ExitCode } from '../exit.ts';
import { run } from '../program.ts';
import { TestHost } from '../testing/host.ts';

const CHUNK_BYTES = 64 * 1024;

let bytes: Uint8Array;
let server: GrpcServer;
let work: string;
/** How many bytes of the snapshot the member sends before it says that it is done. */
let sentBytes: number;

beforeAll(async () => {
  ({ bytes } = await makeSnapshot(2_000));
  server = await GrpcServer.start((stream) => {
    stream.respond(
      { ':status': 200, 'content-type': 'application/grpc' },
      { waitForTrailers: true },
    );
    stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }));
    for (let at = 0; at < sentBytes; at += CHUNK_BYTES) {
      const data = bytes.subarray(at, Math.min(at + CHUNK_BYTES, sentBytes));
      stream.write(frameOf(SNAPSHOT_CHUNK.encode({ data, estimatedBytes: bytes.length })));
    }
    stream.end();
  });
});
afterAll(() => server.close());

beforeEach(() => {
  sentBytes = bytes.length;
  work = mkdtempSync(join(tmpdir(), 'quorate-save-'));
});
afterEach(() => rmSync(work, { recursive: true }));

interface Saved {
  readonly code: ExitCode;
  readonly host: TestHost;
}

async function save(file: string, ...flags: string[]): Promise<Saved> {
  const host = new TestHost();
  const code = await run(['snapshot', 'save', file, '--endpoints', server.address, ...flags], host);
  return { code, host };
}

function pipe(name: string): string {
  const path = join(work, name);
  execFileSync('mkfifo', [path]);
  return path;
}

describe('a snapshot that is saved to', () => {
  it('- goes to standard output, and the words about it to standard error', async () => {
    const { code, host } = await save('-');
    expect(code).toBe(EXIT.ok);
    expect(host.outputBytes.equals(bytes)).toBe(true);
    expect(host.errors).toEqual([expect.stringMatching(/^- {2}revision=\d+ {2}keys=2000 /)]);
  });

  it('- and ends early is an error that says so', async () => {
    sentBytes = bytes.length - CHUNK_BYTES;
    const { code, host } = await save('-');
    expect(code).toBe(EXIT.failed);
    expect(host.errors).toEqual([
      expect.stringMatching(/ends too early.*\(standard output got no valid snapshot\)$/),
    ]);
  });

  it.each([
    ['without', []],
    ['with', ['--force']],
  ])('a named pipe reaches its reader, and the pipe stays, %s --force', async (_, flags) => {
    const path = pipe('fifo');
    const [{ code }, got] = await Promise.all([
      save(path, ...flags),
      buffer(createReadStream(path)),
    ]);
    expect(code).toBe(EXIT.ok);
    expect(got.equals(bytes)).toBe(true);
    expect(lstatSync(path).isFIFO()).toBe(true);
    expect(readdirSync(work)).toEqual(['fifo']);
  });

  it('a named pipe that nobody reads is an error, not a hang', async () => {
    const { code, host } = await save(pipe('fifo'), '--timeout', '60ms');
    expect(code).toBe(EXIT.failed);
    expect(host.errors).toEqual([expect.stringMatching(/nobody reads this pipe/)]);
  });

  it('a device is written to it', async () => {
    expect((await save('/dev/null', '--force')).code).toBe(EXIT.ok);
    expect(lstatSync('/dev/null').isCharacterDevice()).toBe(true);
  });

  it('a directory or a socket is refused, and both stay', async () => {
    const directory = join(work, 'directory');
    mkdirSync(directory);
    const socket = join(work, 'socket');
    const listener = createServer();
    await new Promise<void>((resolve) => listener.listen(socket, resolve));
    for (const path of [directory, socket]) {
      const { code, host } = await save(path, '--force');
      expect(code).toBe(EXIT.usage);
      expect(host.errors).toEqual([expect.stringMatching(/ is a (directory|socket): name a file/)]);
    }
    expect(readdirSync(work)).toEqual(['directory', 'socket']);
    await new Promise((resolve) => listener.close(resolve));
  });

  it('a link replaces what the link leads to, and only with --force', async () => {
    const [file, link] = [join(work, 'file'), join(work, 'link')];
    writeFileSync(file, 'precious');
    symlinkSync('file', link);
    expect((await save(link)).code).toBe(EXIT.usage);
    expect(readFileSync(file, 'utf8')).toBe('precious');
    expect((await save(link, '--force')).code).toBe(EXIT.ok);
    expect(lstatSync(link).isSymbolicLink()).toBe(true);
    expect(readFileSync(file).equals(bytes)).toBe(true);
    symlinkSync('nothing', join(work, 'broken'));
    const { host } = await save(join(work, 'broken'), '--force');
    expect(host.errors).toEqual([expect.stringMatching(/is a link to a missing file/)]);
  });

  it('FILE never removes a FILE.part that is no regular file', async () => {
    pipe('b.snap.part');
    const { code, host } = await save(join(work, 'b.snap'), '--force');
    expect(code).toBe(EXIT.usage);
    expect(host.errors).toEqual([expect.stringMatching(/b\.snap\.part: /)]);
    expect(readdirSync(work)).toEqual(['b.snap.part']);
  });
});
