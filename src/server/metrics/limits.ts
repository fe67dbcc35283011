import { Counter, type Registry } from 'prom-client';
import { LIMIT_NAMES, type LimitName } from '../../api/index.ts';

/** Named like the flags of `quorate user limit`. */
const LABELS: Readonly<Record<LimitName, string>> = {
  requestsPerSecond: 'requests_per_second',
  watches: 'watches',
  connections: 'connections',
};

/** Refusals by limit; not by user, because there may be thousands. */
export function registerLimits(
  registry: Registry,
  refused: Readonly<Record<LimitName, number>>,
): void {
  new Counter({
    name: 'quorate_limit_refusals_total',
    help: 'Requests refused because their user was at this limit.',
    labelNames: ['limit'],
    registers: [registry],
    collect() {
      this.reset();
      for (const name of LIMIT_NAMES) this.inc({ limit: LABELS[name] }, refused[name]);
    },
  });
}
