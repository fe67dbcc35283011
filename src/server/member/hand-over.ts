import { type Clock, sleep } from '../../io/index.ts';
import type { MemberId } from '../../raft/index.ts';

export interface HandOverParts {
  readonly memberId: MemberId;
  readonly clock: Clock;
  readonly timing: { readonly electionTimeoutMs: number; readonly tickMs: number };
  /** Possible successors, best first. Empty if this member does not lead. */
  readonly successors: () => readonly MemberId[];
  readonly isConnected: (member: MemberId) => boolean;
  readonly leader: () => MemberId | null;
  /** Returns false if the transfer is not possible. */
  readonly transferTo: (heir: MemberId) => boolean;
  readonly isClosing: () => boolean;
}

/**
 * Transfers leadership, so that writes pause for a round trip instead of an election. Tries the
 * connected member with the longest log first, and the next one after half an election timeout.
 * Resolves when another member leads or none can, within two election timeouts.
 */
export async function handOver(parts: HandOverParts): Promise<void> {
  const { clock, timing, successors, isConnected, transferTo, isClosing } = parts;
  const endMs = clock.nowMs() + 2 * timing.electionTimeoutMs;
  const tried = new Set<MemberId>();
  while (!isClosing() && clock.nowMs() < endMs) {
    const heir = successors().find((id) => !tried.has(id) && isConnected(id));
    if (heir === undefined || !transferTo(heir)) return;
    tried.add(heir);
    await anotherLeads(parts, Math.min(endMs, clock.nowMs() + timing.electionTimeoutMs / 2));
  }
}

/** Resolves when another member leads, when this one is closed, and at `endMs`. */
async function anotherLeads(parts: HandOverParts, endMs: number): Promise<void> {
  const { memberId, clock, timing, leader, isClosing } = parts;
  const isOver = (): boolean => {
    const isElsewhere = leader() !== null && leader() !== memberId;
    return isElsewhere || isClosing() || clock.nowMs() >= endMs;
  };
  while (!isOver()) {
    await sleep(clock, timing.tickMs);
  }
}
