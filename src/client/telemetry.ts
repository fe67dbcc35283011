import { AsyncLocalStorage } from 'node:async_hooks';
import {
  type Counter,
  createNoopMeter,
  type Histogram,
  type Meter,
  type MeterProvider,
  metrics,
  SpanKind,
  SpanStatusCode,
  trace,
} from '@opentelemetry/api';
import { KvError } from '../api/index.ts';

/* Spans and metrics for an application that has registered OpenTelemetry. Keys never appear. */

const NAME = 'quorate';
const BUCKETS_SECONDS = [0.001, 0.005, 0.01, 0.05, 0.1, 0.5, 1, 5, 10];

interface Instruments {
  readonly calls: Counter;
  readonly duration: Histogram;
  readonly events: Counter;
}

/**
 * Returns a function that gives the instruments, or null while no provider is registered. An
 * application may register its provider at any time.
 */
export function lazyInstruments<T>(make: (meter: Meter) => T): () => T | null {
  let known: { readonly provider: MeterProvider; readonly made: T | null } | null = null;
  return () => {
    const provider = metrics.getMeterProvider();
    if (known?.provider !== provider) {
      const meter = provider.getMeter(NAME);
      known = { provider, made: meter === createNoopMeter() ? null : make(meter) };
    }
    return known.made;
  };
}

const instruments = lazyInstruments(instrumentsOf);

function instrumentsOf(meter: Meter): Instruments {
  return {
    calls: meter.createCounter('quorate.client.calls', { description: 'Finished requests' }),
    events: meter.createCounter('quorate.client.events', {
      description: 'Connections opened and ended, and leaders found',
    }),
    duration: meter.createHistogram('db.client.operation.duration', {
      description: 'Time from a request to its answer, retries included',
      unit: 's',
      advice: { explicitBucketBoundaries: BUCKETS_SECONDS },
    }),
  };
}

const needsParent = new AsyncLocalStorage<true>();

/**
 * The requests of this work get spans only below another span. They serve a larger operation, and
 * a trace for each would hide that of the operation. The metrics still count them.
 */
export function withoutRootSpans<T>(work: () => T): T {
  return needsParent.getStore() ? work() : needsParent.run(true, work);
}

/** Records a request that has just begun, and returns the same promise. */
export function measured<T>(what: string, request: Promise<T>): Promise<T> {
  const attributes = { 'db.system.name': NAME, 'db.operation.name': what };
  const span =
    needsParent.getStore() && trace.getActiveSpan() === undefined
      ? null
      : trace.getTracer(NAME).startSpan(what, { kind: SpanKind.CLIENT, attributes });
  const meters = instruments();
  if (meters === null && !span?.isRecording()) return request;
  const startMs = performance.now();
  const end = (failure: Readonly<Record<string, string>>): void => {
    const all = { ...attributes, ...failure };
    span?.setAttributes(failure).end();
    meters?.calls.add(1, all);
    meters?.duration.record((performance.now() - startMs) / 1000, all);
  };
  request.then(
    () => end({}),
    (error: unknown) => {
      span?.setStatus({ code: SpanStatusCode.ERROR });
      if (error instanceof KvError)
        end({ 'error.type': error.code, 'quorate.outcome': error.outcome });
      else end({ 'error.type': '_OTHER' });
    },
  );
  return request;
}

/** Counts an event of `clerk.on`. */
export function countEvent(event: string, endpoint: string): void {
  instruments()?.events.add(1, { 'quorate.event': event, 'quorate.endpoint': endpoint });
}
