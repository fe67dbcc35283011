import { AsyncLocalStorage } from 'node:async_hooks';
import {
  type Context,
  type ContextManager,
  context,
  ROOT_CONTEXT,
  trace,
} from '@opentelemetry/api';
import {
  InMemorySpanExporter,
  SimpleSpanProcessor,
  TracerProvider,
} from '@opentelemetry/sdk-trace';
import { expect, onTestFinished, test } from 'vitest';
import { followJob, type JobHandler, queue } from '../../recipes/index.ts';
import { sharedMember } from '../../recipes/testing/races.ts';

/* Virtual timers keep no asynchronous context, so these tests need real ones. */

const newClerk = sharedMember();

function contextManager(): ContextManager {
  const storage = new AsyncLocalStorage<Context>();
  const manager: ContextManager = {
    active: () => storage.getStore() ?? ROOT_CONTEXT,
    with: (active, work, self, ...given) => storage.run(active, () => work.apply(self, given)),
    bind: (_, target) => target,
    enable: () => manager,
    disable: () => manager,
  };
  return manager;
}

/** Runs a workflow. Returns each span as `PARENT > NAME`. */
async function spansOfWorkflow(): Promise<Set<string>> {
  const exporter = new InMemorySpanExporter();
  const clerk = newClerk();
  await clerk.put('ready', '');
  const spanProcessors = [new SimpleSpanProcessor({ exporter })];
  trace.setGlobalTracerProvider(new TracerProvider({ spanProcessors }));
  onTestFinished(() => trace.disable());
  const inSpan = <T>(name: string, call: () => T): T =>
    trace.getTracer('test').startActiveSpan(name, (span) => [call(), span.end()] as const)[0];
  const [jobs, stopping] = [queue(clerk, 'q'), new AbortController()];
  const handler: JobHandler = async (_, { step, waitFor, tx }) => {
    await step('call', () => clerk.put('k', 'v'));
    await waitFor('go');
    tx.put('done', '');
  };
  const working = inSpan('boot', () => jobs.work(handler, { signal: stopping.signal }));
  await jobs.add(1, { id: 'a' });
  await expect.poll(() => jobs.inspect('a')).toMatchObject({ state: 'delayed' });
  await Promise.all([
    jobs.result('a'),
    Array.fromAsync(followJob(jobs, 'a')),
    jobs.send('a', 'go'),
  ]);
  await inSpan('request', () => jobs.status('a'));
  stopping.abort();
  await working.then(() => clerk.get('k'));
  const spans = exporter.getFinishedSpans();
  const names = new Map(spans.map((span) => [span.spanContext().spanId, span.name]));
  return new Set(
    spans.map(
      ({ name, parentSpanContext: of }) => `${names.get(of?.spanId ?? '') ?? ''} > ${name}`,
    ),
  );
}

function below(parent: string, spans: Set<string>): string[] {
  return [...spans].filter((span) => span.startsWith(`${parent} > `)).sort();
}

const ROOTS = [' > boot', ' > get', ' > process q', ' > request', ' > send q'];

test("a queue's requests join their caller's trace, and begin none", async () => {
  context.setGlobalContextManager(contextManager());
  onTestFinished(() => context.disable());
  const spans = await spansOfWorkflow();
  expect([below('', spans), below('boot', spans)]).toEqual([ROOTS, []]);
  expect([...spans]).toEqual(
    expect.arrayContaining(['send q > txn', 'step > put', 'request > read']),
  );
});

test('they begin none without a context manager either', async () => {
  expect(below('', await spansOfWorkflow())).toEqual(ROOTS);
});
