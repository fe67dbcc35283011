import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { findFreePorts } from '../../src/cli/cluster/index.ts';
import { run } from '../../src/cli/program.ts';
import { TestHost } from '../../src/cli/testing/host.ts';
import { eventually, Running } from '../../src/cli/testing/process.ts';

/* The commands of docs/manual/SECURITY.md, in their order, on a member of their own. */

const PAGE = readFileSync(new URL('../../docs/manual/SECURITY.md', import.meta.url), 'utf8');

/** Sections whose commands build on each other. The limits are tested beside their code. */
const STORY = ['A new cluster', 'Users and roles', 'Certificates as users'];

function commandsOf(heading: string): string[] {
  const section = PAGE.split(/^## /m).find((text) => text.startsWith(`${heading}\n`)) ?? '';
  const blocks = [...section.matchAll(/^```sh\n(.*?)^```$/gms)].map(([, block = '']) => block);
  return blocks.flatMap((block) => block.split('\n').filter((line) => line !== ''));
}

test('the commands of the page make a safe cluster, users, roles and certificates', async () => {
  const root = mkdtempSync(join(tmpdir(), 'quorate-access-'));
  const [client, peer] = await findFreePorts(2);
  const environment: Record<string, string> = {};
  const members: Running[] = [];
  const quorate = async (words: readonly string[], more: Record<string, string> = {}) => {
    const host = new TestHost({ environment: { ...environment, ...more } });
    const code = await run(words, host);
    return { code, output: host.output, errors: host.errors.join('\n') };
  };
  const execute = async (command: string): Promise<void> => {
    const mapped = command.replaceAll('./cluster', join(root, 'cluster'));
    const words = mapped.replace(':2379', `:${client}`).split(' ');
    const [program, verb = '', ...rest] = words;
    if (program === 'export') {
      const [name = '', value = ''] = verb.split('=');
      environment[name] = value;
    } else if (verb === 'serve') members.push(new Running([verb, ...rest]));
    else {
      const ports = ['--client-port', `${client}`, '--peer-port', `${peer}`];
      const all = verb === 'init' ? [verb, ...rest, ...ports] : [verb, ...rest];
      // The member may still be starting.
      const done = await eventually(command, 20_000, async () => {
        const result = await quorate(all);
        return result.errors.includes('ECONNREFUSED') ? null : result;
      });
      expect(done, command).toMatchObject({ code: 0, errors: '' });
    }
  };
  try {
    for (const heading of STORY) {
      const commands = commandsOf(heading);
      expect(commands.length, heading).toBeGreaterThan(1);
      for (const command of commands) await execute(command);
    }
    const shop = {
      QUORATE_CERT: join(root, 'cluster/users/shop-web.crt'),
      QUORATE_KEY: join(root, 'cluster/users/shop-web.key'),
    };
    expect((await quorate(['get', 'shop/open'], shop)).output).toBe('yes\n');
    expect((await quorate(['get', 'billing/1'], shop)).errors).toMatch(/permission denied/);
    const nobody = { QUORATE_CERT: '', QUORATE_KEY: '' };
    expect((await quorate(['get', 'shop/open'], nobody)).code).not.toBe(0);
  } finally {
    for (const member of members) await member.end('SIGTERM');
    rmSync(root, { recursive: true });
  }
}, 60_000);
