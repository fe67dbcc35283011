import { usageError } from '../exit.ts';

/** A member's ports, and its places if its files do not stay where they are made. */
export const USUAL = {
  clientPort: 2379,
  peerPort: 2380,
  files: '/etc/quorate',
  data: '/var/lib/quorate',
} as const;

/** @throws CliError */
export function expectTwoPorts(clientPort: number, peerPort: number): void {
  if (clientPort !== peerPort) return;
  throw usageError(`--peer-port: ${peerPort} is the client port: name another`);
}
