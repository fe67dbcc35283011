import { suggest } from '../../lib/index.ts';
import * as parse from './parse.ts';

/** Feature gates of etcd 3.6. A `met` feature is always on here. The others only tune etcd. */
const GATES: ReadonlyMap<string, 'met' | 'ignored'> = new Map([
  ['InitialCorruptCheck', 'met'],
  ['CompactHashCheck', 'met'],
  ['AllAlpha', 'met'],
  ['AllBeta', 'met'],
  ['LeaseCheckpoint', 'ignored'],
  ['LeaseCheckpointPersist', 'ignored'],
  ['SetMemberLocalAddr', 'ignored'],
  ['StopGRPCServiceOnDefrag', 'ignored'],
  ['TxnModeWriteWithSharedBuffer', 'ignored'],
]);

/** `A=true,B=false`. @throws Error for a gate that etcd does not have either. */
export function parseGates(text: string): ReadonlyMap<string, boolean> {
  return new Map(
    parse.list(text).map((item) => {
      const [name = '', value = ''] = item.split('=').map((part) => part.trim());
      if (!GATES.has(name)) {
        const meant = suggest(name, GATES.keys());
        const hint = meant === null ? '' : ` (did you mean ${meant}?)`;
        throw new Error(`'${name}' is not a feature gate of etcd${hint}`);
      }
      if (value === '') throw new Error(`${name} has no value; write ${name}=true`);
      return [name, parse.boolean(value)];
    }),
  );
}

/** A warning that names the enabled gates that Quorate ignores, or null if there are none. */
export function gatesWithoutMeaning(gates: ReadonlyMap<string, boolean>): string | null {
  const without = [...gates].filter(([name, isOn]) => isOn && GATES.get(name) === 'ignored');
  if (without.length === 0) return null;
  return `${without.map(([name]) => name).join(', ')} has no meaning here and is ignored`;
}
