import { once } from 'node:events';
import net from 'node:net';
import { afterEach, describe, expect, it } from 'vitest';
import { systemClock } from '../../io/index.ts';
import { ManualClock } from '../../io/testing/manual-clock.ts';
import { Silence } from '../connection/silence.ts';
import { setDeadline } from './deadline.ts';

const closers: (() => void)[] = [];
afterEach(() => {
  for (const close of closers.splice(0)) close();
});

/** Two ends of a connection over the loopback. */
async function connection(): Promise<[net.Socket, net.Socket]> {
  const server = net.createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const near = net.connect((server.address() as net.AddressInfo).port, '127.0.0.1');
  const [[far]] = (await Promise.all([once(server, 'connection'), once(near, 'connect')])) as [
    [net.Socket],
    unknown,
  ];
  closers.push(
    () => near.destroy(),
    () => far.destroy(),
    () => server.close(),
  );
  return [near, far];
}

function compute(ms: number): void {
  const endMs = performance.now() + ms;
  while (performance.now() < endMs);
}

describe('a deadline', () => {
  it('comes after all that had arrived, also when the process computed for too long', async () => {
    const [near, far] = await connection();
    const bytes = 3 * 1024 * 1024;
    let got = 0;
    near.on('data', (data) => {
      got += data.length;
    });
    far.write(Buffer.alloc(bytes));
    const gotByThen = new Promise<number>((resolve) => {
      setDeadline(systemClock, 5, () => resolve(got));
    });
    // Bytes in the operating system's buffers count as arrived.
    const arrived = bytes - far.writableLength;
    compute(40);
    expect(await gotByThen).toBeGreaterThanOrEqual(Math.min(arrived, 1024 * 1024));
  });

  it('does not come when what had arrived calls it off', async () => {
    const [near, far] = await connection();
    let came = false;
    const deadline = setDeadline(systemClock, 1, () => {
      came = true;
    });
    near.on('data', () => deadline.cancel());
    far.write('x');
    compute(5);
    await new Promise((resolve) => setTimeout(resolve, 10));
    expect(came).toBe(false);
  });
});

describe('silence', () => {
  function listening(): { clock: ManualClock; silence: Silence; silent: number[] } {
    const clock = new ManualClock();
    const silent: number[] = [];
    const onSilent = (): void => void silent.push(clock.nowMs());
    const silence = new Silence(clock, { allowedMs: () => 1_000, onSilent });
    silence.listen();
    return { clock, silence, silent };
  }

  it('is noticed after the time allowed, counted from the last sign of life', () => {
    const { clock, silence, silent } = listening();
    clock.advance(1_000);
    expect(silent).toEqual([1_000]);
    silence.listen();
    silence.heard();
    clock.advance(1_000);
    expect(silent).toEqual([1_000, 2_000]);
  });

  it('begins again, once, when it was this process that stood still', () => {
    const { clock, silent } = listening();
    clock.pause(6_000);
    expect(silent).toEqual([]);
    clock.pause(6_000);
    expect(silent).toEqual([12_000]);
  });
});
