import type { Clock, Log, Timer } from '../../io/index.ts';
import { unreachable } from '../../lib/index.ts';

/** The policy for compacting old revisions automatically (etcd: --auto-compaction-mode). */
export type AutoCompactionPolicy =
  /** Compacts revisions that were replaced more than `retentionMs` ago. */
  | { readonly mode: 'periodic'; readonly retentionMs: number }
  /** Keeps the newest `retention` revisions. */
  | { readonly mode: 'revision'; readonly retention: number };

/** Dependencies of `AutoCompaction`. */
export interface AutoCompactionParts {
  readonly clock: Clock;
  readonly log: Log;
  readonly policy: AutoCompactionPolicy;
  /** Only one member should act. */
  readonly leads: () => boolean;
  readonly revision: () => number;
  /** Asks the cluster to compact, and handles any refusal itself. */
  readonly compact: (revision: number) => void;
  /** Time between checks. The default depends on the policy. */
  readonly intervalMs?: number;
  /** The reason to log if the operator did not configure this compaction. */
  readonly reason?: string;
}

const MINUTE_MS = 60_000;
/** Mode `revision` checks every five minutes, as etcd does. */
const REVISION_INTERVAL_MS = 5 * MINUTE_MS;
/** Mode `periodic` checks after each tenth of the retention, and at least hourly. */
const LOOKS_PER_RETENTION = 10;
const PERIODIC_INTERVAL_MS_MAX = 60 * MINUTE_MS;

/** The revision as it was at some time. */
interface Sample {
  readonly atMs: number;
  readonly revision: number;
}

/**
 * Compacts by time or by count. Every member notes how revisions grow, so that a new leader can go
 * on at once.
 */
export class AutoCompaction {
  readonly #parts: AutoCompactionParts;
  readonly #intervalMs: number;
  #samples: Sample[] = [];
  #lastRevision = 0;
  #timer: Timer | null = null;

  constructor(parts: AutoCompactionParts) {
    this.#parts = parts;
    this.#intervalMs = parts.intervalMs ?? intervalMs(parts.policy);
    this.#arm();
  }

  close(): void {
    this.#timer?.cancel();
    this.#timer = null;
  }

  #arm(): void {
    this.#timer = this.#parts.clock.setTimer(this.#intervalMs, () => {
      this.#look();
      if (this.#timer !== null) this.#arm();
    });
  }

  #look(): void {
    const { leads, log, compact, reason } = this.#parts;
    const revision = this.#due();
    if (revision <= this.#lastRevision || !leads()) return;
    this.#lastRevision = revision;
    if (reason === undefined) log.info('compacting history', { revision });
    else log.warn(`compacting history: ${reason}`, { revision });
    compact(revision);
  }

  /** The revision to compact to now; 0 for none. */
  #due(): number {
    const { clock, policy, revision } = this.#parts;
    switch (policy.mode) {
      case 'revision':
        return Math.max(0, revision() - policy.retention);
      case 'periodic': {
        const nowMs = clock.nowMs();
        this.#samples.push({ atMs: nowMs, revision: revision() });
        const old = this.#samples.filter(({ atMs }) => atMs <= nowMs - policy.retentionMs);
        this.#samples = this.#samples.slice(Math.max(0, old.length - 1));
        return old.at(-1)?.revision ?? 0;
      }
      default:
        return unreachable(policy);
    }
  }
}

function intervalMs(policy: AutoCompactionPolicy): number {
  if (policy.mode === 'revision') return REVISION_INTERVAL_MS;
  return Math.min(PERIODIC_INTERVAL_MS_MAX, Math.ceil(policy.retentionMs / LOOKS_PER_RETENTION));
}
