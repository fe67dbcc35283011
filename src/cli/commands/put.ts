import { type Command, Option } from 'commander';
import { keyBytes, valueBytes } from '../bytes-input.ts';
import { type WriteFlags, write, writeCommand } from '../client-command.ts';
import type { Host } from '../host.ts';
import { formatResult } from '../output.ts';
import { leaseId, ttlMsOf } from './lease.ts';

const EXAMPLES = `
Examples:
  quorate put greeting hello
  quorate put code/ann 4711 --ttl 10m
  quorate put photo - < photo.jpg
  quorate put k v --session deploy --seq 1   run it again: it happens once
  quorate put -- key -5                                    a value that begins with a dash`;

interface PutFlags extends WriteFlags {
  readonly lease?: string;
  readonly ttl?: string;
}

/** `quorate put KEY VALUE`. */
export function makeCommand(host: Host): Command {
  return writeCommand('put', 'Sets a key; the value - reads it from standard input.')
    .argument('<key>')
    .argument('<value>')
    .option('--lease <ID>', 'the lease that the key ends with, hexadecimal')
    .addOption(
      new Option('--ttl <TIME>', 'delete the key after this time: seconds, or 10m, 7d').conflicts([
        'lease',
        'session',
      ]),
    )
    .addHelpText('after', EXAMPLES)
    .action(async (key: string, value: string, flags: PutFlags) => {
      const lease = flags.lease === undefined ? {} : { lease: leaseId(flags.lease) };
      const life = flags.ttl === undefined ? lease : { ttlMs: ttlMsOf('--ttl', flags.ttl) };
      const target = keyBytes(key);
      const bytes = await valueBytes(value, host);
      await write(flags, host, async (clerk, options) => {
        const outcome = await clerk.put(target, bytes, { ...options, ...life, as: 'bytes' });
        return formatResult({ type: 'put', ...outcome }, flags.writeOut);
      });
    });
}
