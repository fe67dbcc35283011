import type { VNode } from 'preact';
import type { TimelineRow } from '../src/dashboard/protocol.ts';
import { Card, type Column, Table } from './parts.tsx';
import { At, Short, Text } from './queue-parts.tsx';
import { partsOfStack } from './stack-frames.ts';
import { count, duration } from './words.ts';

const STATES: Readonly<Record<TimelineRow['state'], readonly [title: string, tone: string]>> = {
  done: ['done', 'well'],
  failed: ['failed', 'critical'],
  retrying: ['retrying', 'warning'],
  waiting: ['waiting', 'accent'],
  timedOut: ['timed out', 'warning'],
  unread: ['not yet awaited', ''],
};
const DUE = { step: 'Next attempt', sleep: 'Ends', event: 'Times out' } as const;

const COLUMNS: readonly Column<TimelineRow>[] = [
  ['Kind', ({ kind }) => <small>{kind}</small>],
  ['Name', ({ name }) => <Short of={name} />],
  ['State', ({ state }) => <span class={`badge ${STATES[state][1]}`}>{STATES[state][0]}</span>],
  ['Outcome', (row) => <Outcome row={row} />],
  ['Attempts', ({ kind, attempts }) => count(kind === 'step' ? attempts : null), 'figure'],
  ['Began', ({ startedMs }) => <At ms={startedMs} />, 'figure'],
  [
    'Took',
    ({ startedMs, endedMs }) => duration(endedMs && Math.max(0, endedMs - startedMs)),
    'figure',
  ],
];

/** The steps, sleeps and events of a job, the oldest first. */
export function JobTimeline({ rows }: { rows: readonly TimelineRow[] }): VNode {
  return (
    <Card title="Timeline">
      <Table
        label="Timeline"
        columns={COLUMNS}
        rows={rows}
        idOf={({ kind, name }) => `${kind} ${name}`}
        empty=""
      />
    </Card>
  );
}

function Outcome({ row }: { row: TimelineRow }): VNode {
  const isPending = row.state === 'waiting' || row.state === 'retrying';
  return (
    <div class="outcome">
      {row.errors.map(({ atMs, message }, at) => (
        <div key={at}>
          <small>
            Error <At ms={atMs} />:
          </small>{' '}
          <Text of={message} />
        </div>
      ))}
      {row.stack !== null && (
        <details>
          <summary>Stack</summary>
          <Stack of={row.stack} />
        </details>
      )}
      {row.value !== null && <Text of={row.value} />}
      {row.isValueOmitted && <small>The value was too large to keep.</small>}
      {isPending && row.dueMs !== null && (
        <div>
          {DUE[row.kind]} <At ms={row.dueMs} />
        </div>
      )}
      {isPending && row.dueMs === null && row.kind === 'event' && <div>No timeout</div>}
    </div>
  );
}

/** A stack trace in which only the application's frames are open. */
export function Stack({ of }: { of: string }): VNode {
  const parts = partsOfStack(of).map(({ isFolded, lines }, at) => {
    const text = (
      <pre key={at}>
        <Text of={lines.join('\n')} hasLines />
      </pre>
    );
    if (!isFolded) return text;
    return (
      <details key={at}>
        <summary>
          {lines.length === 1 ? '1 frame' : `${lines.length} frames`} of Quorate or Node
        </summary>
        {text}
      </details>
    );
  });
  return <div class="frames">{parts}</div>;
}
