import { FULL } from '../../src/io/testing/variables.ts';

/** `CYCLES=n` overrides how many cycles a campaign has. */
export function cyclesOf(scale: { readonly full: number; readonly short: number }): number {
  const given = process.env['CYCLES'];
  if (given !== undefined) return Number(given);
  return FULL ? scale.full : scale.short;
}

/** Prints the progress of a long campaign. A short one is silent. */
export function teller(name: string): (line: string) => void {
  return FULL ? (line) => process.stderr.write(`${name}: ${line}\n`) : () => {};
}
