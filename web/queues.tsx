import type { VNode } from 'preact';
import { useContext, useEffect, useState } from 'preact/hooks';
import type { Base64, FailedRow, QueueRow } from '../src/dashboard/protocol.ts';
import { call } from './api.ts';
import { type Change, ChangeDialog } from './change.tsx';
import {
  Alert,
  Button,
  Card,
  type Column,
  Literal,
  Search,
  Switches,
  Table,
  When,
} from './parts.tsx';
import { count, sentence } from './words.ts';

const REFRESH_MS = 2_000;
const COUNTS = ['Ready', 'Waiting', 'Delayed', 'Running', 'Failed', 'Workers'] as const;

/** Loads again and again. The result of an earlier `id` is never shown. */
function usePolled<T>(id: string, load: () => Promise<T>): { value?: T; error?: string } {
  const [state, set] = useState<{ id: string; value?: T; error?: string }>({ id });
  useEffect(() => {
    let timer: number | undefined;
    let isWanted = true;
    const poll = async (): Promise<void> => {
      const next = await load().then(
        (value) => ({ value }),
        (error: unknown) => ({ error: sentence(error) }),
      );
      if (!isWanted) return;
      set({ id, ...next });
      timer = setTimeout(poll, REFRESH_MS);
    };
    void poll();
    return () => {
      isWanted = false;
      clearTimeout(timer);
    };
  }, [id]);
  return state.id === id ? state : {};
}

function Text({ of }: { of: string }): VNode {
  return <Literal bytes={new TextEncoder().encode(of)} />;
}

export function Queues(): VNode {
  const [key, setKey] = useState<Base64>('');
  const [chosen, choose] = useState<string | null>(null);
  const { value, error } = usePolled(key, () => call('Queues', { key }));
  const columns: readonly Column<QueueRow>[] = [
    ['Queue', ({ name }) => <Text of={name} />],
    ...COUNTS.map(
      (title): Column<QueueRow> => [
        title,
        (row) =>
          title === 'Failed' && row.failed > 0 ? (
            <>
              <Button label={`Show failed jobs of ${row.name}`} onClick={() => choose(row.name)}>
                Show
              </Button>{' '}
              {count(row.failed)}
            </>
          ) : (
            count(row[title.toLowerCase() as Lowercase<typeof title>])
          ),
        'figure',
      ],
    ),
  ];
  const onPrefix = (prefix: Base64): void => {
    setKey(prefix);
    choose(null);
  };
  return (
    <>
      <Card title="Job queues" tools={<Search label="Namespace" onPrefix={onPrefix} />}>
        <p class="note">
          Waiting jobs wait for their group. Delayed jobs wait for their time or their next attempt.
        </p>
        <Alert text={error} />
        <Table
          label="Queues"
          columns={columns}
          rows={value?.rows}
          idOf={({ name }) => name}
          empty="No queues. For those below a prefix, type that namespace."
        />
        {value?.hasMore && <p class="note">There may be more: use quorate queue list.</p>}
      </Card>
      {chosen !== null && <FailedJobs key={chosen} namespace={key} name={chosen} />}
    </>
  );
}

const FAILED: readonly Column<FailedRow>[] = [
  [
    'Job',
    ({ id, key }) => (
      <a href={`#keys:${key}`}>
        <Text of={id} />
      </a>
    ),
  ],
  ['Group', ({ group }) => (group === null ? '–' : <Text of={group} />)],
  ['Error', ({ error }) => <Text of={error} />],
  ['Failed', ({ atMs }) => <When at={{ atMs, withinMs: 0 }} />],
  ['Attempts', ({ attempts }) => count(attempts), 'figure'],
];

function FailedJobs({ namespace: key, name }: { namespace: Base64; name: string }): VNode {
  const { isEditing } = useContext(Switches);
  const [after, setAfter] = useState<string | null>(null);
  const [change, setChange] = useState<Change | null>(null);
  const { value, error } = usePolled(JSON.stringify(after), () =>
    call('FailedJobs', { key, name, after }),
  );
  const retry = ({ id }: FailedRow): Change => ({
    title: 'Retry a job',
    preview: () => ({
      shown: (
        <p>
          The job <Text of={id} /> of the queue <Text of={name} /> gets new attempts.
        </p>
      ),
      apply: () => call('RetryJob', { key, name, id }),
    }),
  });
  const action: Column<FailedRow> = [
    'Action',
    (row) => (
      <Button label={`Retry ${row.id}`} onClick={() => setChange(retry(row))}>
        Retry
      </Button>
    ),
  ];
  const last = value?.hasMore ? value.rows.at(-1) : undefined;
  const tools = (
    <div class="tools">
      {after !== null && <Button onClick={() => setAfter(null)}>First page</Button>}
      {last && <Button onClick={() => setAfter(last.id)}>Next page</Button>}
    </div>
  );
  return (
    <Card title={['Failed jobs of ', <Text key="name" of={name} />]} tools={tools}>
      {!isEditing && <p class="note">Enable editing to retry a job. Its link leads to its data.</p>}
      <Alert text={error} />
      <Table
        label="Failed jobs"
        columns={isEditing ? [...FAILED, action] : FAILED}
        rows={value?.rows}
        idOf={({ id }) => id}
        empty="No failed jobs."
      />
      {change && <ChangeDialog change={change} onClose={() => setChange(null)} />}
    </Card>
  );
}
