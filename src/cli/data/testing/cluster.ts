import { expect } from 'vitest';
import { testMember } from '../../../server/calls/testing/member.ts';
import type { ServerOptions } from '../../../server/index.ts';
import { run } from '../../program.ts';
import { TestHost } from '../../testing/host.ts';

/** Runs the command in this process. The line is split at spaces, and `''` is the empty word. */
export async function quorateAt(url: string, line: string, input: Input = '') {
  const host = input instanceof TestHost ? input : new TestHost({ stdin: input });
  Object.assign(host.environment, { QUORATE_ENDPOINTS: url });
  const words = line.split(' ').map((word) => (word === "''" ? '' : word));
  const code = await run(words, host);
  return { code, out: host.output, err: host.errors.join('\n') };
}

type Input = string | Uint8Array | TestHost;

/** A member that ends with the test, a clerk, and the command. */
export async function openCluster(options: ServerOptions = {}) {
  const member = await testMember(options);
  const quorate = (line: string, input?: Input) => quorateAt(member.url, line, input);
  return { member, clerk: await member.clerk(), quorate };
}

/** A time after all writes so far, and before all later ones. */
export async function timeBetween(): Promise<string> {
  const atMs = Date.now() + 1;
  await expect.poll(() => Date.now(), { interval: 1 }).toBeGreaterThan(atMs);
  return new Date(atMs).toISOString();
}
