import { metrics, SpanStatusCode, trace } from '@opentelemetry/api';
import {
  AggregationTemporality,
  InMemoryMetricExporter,
  MeterProvider,
  PeriodicExportingMetricReader,
} from '@opentelemetry/sdk-metrics';
import {
  InMemorySpanExporter,
  SimpleSpanProcessor,
  TracerProvider,
} from '@opentelemetry/sdk-trace';
import { expect, onTestFinished, test } from 'vitest';
import { MachineWorld } from './testing/machine-world.ts';

test('listeners hear of connections and of each new leader', async () => {
  const world = new MachineWorld();
  const [first = '', second = ''] = world.cluster.endpoints;
  const clerk = await world.clerk({ endpoints: [first, second] });
  await world.run(clerk.put('k', '1'));
  const heard: unknown[] = [];
  clerk.on('connect', ({ endpoint }) => heard.push(['connect', endpoint]));
  clerk.on('leader', ({ memberId }) => heard.push(['leader', memberId]));
  clerk.on('disconnect', ({ endpoint, error }) => heard.push([error?.code ?? 'closed', endpoint]));
  world.failOver();
  await world.run(clerk.put('k', '2'));
  await world.run(clerk.put('k', '3'));
  await world.run(clerk.close());
  expect(heard).toEqual([
    ['CONNECTION_LOST', first],
    ['connect', second],
    ['leader', world.cluster.member(1).id],
    ['closed', second],
  ]);
});

test('providers that are registered late get spans and counters, without keys', async () => {
  const world = new MachineWorld();
  const clerk = await world.clerk();
  await world.run(clerk.put('secret', 'text'));
  const spans = new InMemorySpanExporter();
  const exporter = new InMemoryMetricExporter(AggregationTemporality.CUMULATIVE);
  const reader = new PeriodicExportingMetricReader({ exporter });
  const spanProcessors = [new SimpleSpanProcessor({ exporter: spans })];
  trace.setGlobalTracerProvider(new TracerProvider({ spanProcessors }));
  metrics.setGlobalMeterProvider(new MeterProvider({ readers: [reader] }));
  onTestFinished(async () => {
    trace.disable();
    metrics.disable();
    await reader.shutdown();
  });
  await world.run(clerk.get('secret'));
  await world.refusal(clerk.increment('secret'));
  const get = { 'db.system.name': 'quorate', 'db.operation.name': 'get' };
  const failed = {
    ...get,
    'db.operation.name': 'increment',
    'error.type': 'INVALID_ARGUMENT',
    'quorate.outcome': 'notApplied',
  };
  expect(spans.getFinishedSpans().map((span) => [span.name, span.status, span.attributes])).toEqual(
    [
      ['get', { code: SpanStatusCode.UNSET }, get],
      ['increment', { code: SpanStatusCode.ERROR }, failed],
    ],
  );
  const all = (await reader.collect()).resourceMetrics.scopeMetrics[0]?.metrics ?? [];
  expect(all.find(({ descriptor }) => descriptor.name.endsWith('calls'))?.dataPoints).toMatchObject(
    [
      { attributes: get, value: 1 },
      { attributes: failed, value: 1 },
    ],
  );
});
