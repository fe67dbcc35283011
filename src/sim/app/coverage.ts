import { crc32 } from 'node:zlib';
import type { Application } from './options.ts';
import type { Point } from './points.ts';
import type { AppRun } from './run.ts';
import type { SimulateResult } from './types.ts';

/** Adds up what the runs of a simulation have tested. */
export class Coverage {
  readonly #totals = { faults: 0, faultsInWork: 0, calls: 0, virtualMs: 0 };
  readonly #handlers = new Map<string, boolean>();
  readonly #reached = new Set<Point>();
  #hash = 0;
  #unfinished: string | null = null;
  #cutShort: string | null = null;

  add({ journal, calls, virtualMs, traceHash, aiming, aim, unfinished }: AppRun): void {
    const totals = this.#totals;
    totals.faults += journal.faults.length;
    totals.faultsInWork += journal.faultsInWork;
    this.#cutShort ??= journal.cutShort;
    this.#unfinished ??= unfinished;
    totals.calls += calls;
    totals.virtualMs += Math.round(virtualMs);
    this.#hash = crc32(traceHash, this.#hash);
    const [point] = aiming?.points ?? [];
    if (aim.strikes > 0 && point?.isRepeat === false) this.#reached.add(point);
    for (const [what, hasRun] of journal.handlers) {
      this.#handlers.set(what, this.#handlers.get(what) || hasRun);
    }
  }

  /** Also warns if the simulation has passed without testing anything. */
  conclude({ seeds, faults, faultsMs }: Application, points: readonly Point[]): SimulateResult {
    const [idle] = [...this.#handlers].find(([, hasRun]) => !hasRun) ?? [];
    if (idle !== undefined) warn(`the handler of ${idle} never ran`);
    else if (this.#cutShort !== null) warn(this.#cutShort);
    else if (this.#unfinished !== null)
      warn(
        `a run ended before ${this.#unfinished} had finished`,
        'The rest of that job never ran. Leave out calmMs, and let the work come to an end.',
      );
    else if (this.#totals.faultsInWork === 0 && faults.length > 0 && faultsMs > 0) {
      warn('no fault met any work');
    }
    return {
      seeds: seeds.length,
      ...this.#totals,
      points: { reached: this.#reached.size, all: points.filter((each) => !each.isRepeat).length },
      traceHash: this.#hash.toString(16).padStart(8, '0'),
    };
  }
}

const GIVE_WORK =
  'A process ends when its function returns: await its work, and give it some to do.';

function warn(finding: string, advice = GIVE_WORK): void {
  const kind = { type: 'QuorateWarning', code: 'QUORATE_NOTHING_TESTED' };
  process.emitWarning(`simulate passed, but ${finding}. ${advice}`, kind);
}
