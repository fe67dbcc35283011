import { Counter, Gauge, type Registry } from 'prom-client';
import { ALARM_TYPE, type AlarmMember } from '../../api/etcd/cluster.ts';
import { GATES } from '../settings/feature-gates.ts';

/* Health checks, alarms and feature gates, with the names and labels of etcd 3.6. */

/** Results of the checks of `/livez` and `/readyz`. A check appears once it has run. */
export class HealthChecks {
  readonly #latest = new Gauge({
    name: 'etcd_server_healthcheck',
    help: '1 if the check passed when it last ran.',
    labelNames: ['name', 'type'],
    registers: [],
  });
  readonly #runs = new Counter({
    name: 'etcd_server_healthchecks_total',
    help: 'Runs of the check, by result.',
    labelNames: ['name', 'status', 'type'],
    registers: [],
  });

  readonly record = ({ name, type }: Record<'name' | 'type', string>, isGood: boolean): void => {
    this.#latest.set({ name, type }, Number(isGood));
    this.#runs.inc({ name, status: isGood ? 'success' : 'error', type });
  };

  register(registry: Registry): void {
    registry.registerMetric(this.#latest);
    registry.registerMetric(this.#runs);
  }
}

export function registerAlarms(registry: Registry, alarms: () => readonly AlarmMember[]): void {
  new Gauge({
    name: 'etcd_debugging_server_alarms',
    help: '1 for each alarm that is raised.',
    labelNames: ['alarm_type', 'server_id'],
    registers: [registry],
    collect() {
      this.reset();
      for (const { alarm, memberID } of alarms()) {
        const type = alarm === ALARM_TYPE.NOSPACE ? 'NOSPACE' : 'CORRUPT';
        this.set({ alarm_type: type, server_id: memberID.toString(16) }, 1);
      }
    },
  });
}

export function registerGates(registry: Registry): void {
  const gauge = new Gauge({
    name: 'etcd_server_feature_enabled',
    help: "1 if this member does what etcd's feature gate turns on.",
    labelNames: ['name', 'stage'],
    registers: [registry],
  });
  for (const [name, { stage, effect }] of GATES)
    gauge.set({ name, stage }, Number(effect === 'met'));
}
