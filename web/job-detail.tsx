import type { ComponentChildren, VNode } from 'preact';
import type { JobDetail, JobRow } from '../src/dashboard/protocol.ts';
import { call } from './api.ts';
import { Alert, Card, type Column, Table } from './parts.tsx';
import { At, type QueuePlace, Short, STATES, Text, usePolled } from './queue-parts.tsx';
import { Value } from './value.tsx';
import { count } from './words.ts';

const CHECKPOINTS: readonly Column<JobDetail['checkpoints'][number]>[] = [
  ['Name', ({ name }) => <Short of={name} />],
  [
    'Result',
    ({ value, dueMs }) =>
      dueMs === null ? <Text of={value} /> : ['sleep, due ', <At key="due" ms={dueMs} />],
  ],
  ['Reached', ({ atMs }) => <At ms={atMs} />, 'figure'],
];

/** Follows one job through its states. */
export function Job(props: {
  place: QueuePlace;
  round: number;
  buttons: ((job: JobRow) => VNode) | null;
}): VNode {
  const { key, name, id } = props.place;
  const { value, error } = usePolled(id, () => call('Job', { key, name, id }), props.round);
  const job = value?.job;
  return (
    <>
      <Card title={['Job ', <Text key="id" of={id} />]} tools={job && props.buttons?.(job)}>
        <Alert text={error} />
        {job === null && <p class="empty">No job has this id. It may be removed or long done.</p>}
        {job && <Facts job={job} />}
      </Card>
      {job && job.error !== null && (
        <Card title="Last error">
          <p class="alert">
            <Text of={job.error} hasLines />
          </p>
          {job.stack !== null && (
            <pre>
              <Text of={job.stack} hasLines />
            </pre>
          )}
        </Card>
      )}
      {job && (
        <div class={job.checkpoints.length > 0 || job.progress !== null ? 'halves' : 'stack'}>
          <Json title={job.state === 'done' ? 'Result' : 'Data'} text={job.value ?? ''} />
          {job.checkpoints.length > 0 && (
            <Card title="Checkpoints">
              <Table
                label="Checkpoints"
                columns={CHECKPOINTS}
                rows={job.checkpoints}
                idOf={(checkpoint) => checkpoint.name}
                empty=""
              />
            </Card>
          )}
          {job.progress !== null && <Json title="Progress" text={job.progress} />}
        </div>
      )}
    </>
  );
}

function Json({ title, text }: { title: string; text: string }): VNode {
  return (
    <Card title={title}>
      <Value bytes={new TextEncoder().encode(text)} format="JSON" />
      {text.endsWith('…') && <p class="note">For all of it, use quorate queue show.</p>}
    </Card>
  );
}

function Facts({ job }: { job: JobDetail }): VNode {
  const at = (ms: number | null) => (ms === null ? null : <At ms={ms} as="full" />);
  const text = (of: string | null) => (of === null ? null : <Text of={of} />);
  const facts: Record<string, ComponentChildren> = {
    State: <span class={`badge ${STATES[job.state].tone}`}>{job.state}</span>,
    Added: at(job.addedMs),
    Due: at(job.dueMs),
    Failed: at(job.failedMs),
    Attempts: count(job.attempts),
    Runs: count(job.runs),
    Group: text(job.group),
    Priority: job.priority,
    Sleep: text(job.sleep),
    Worker: text(job.worker),
  };
  return (
    <dl class="facts">
      {Object.entries(facts)
        .filter(([, fact]) => fact !== null)
        .map(([title, fact]) => (
          <div key={title}>
            <dt>{title}</dt>
            <dd>{fact}</dd>
          </div>
        ))}
    </dl>
  );
}
