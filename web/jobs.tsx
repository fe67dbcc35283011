import type { VNode } from 'preact';
import { useContext, useRef, useState } from 'preact/hooks';
import type { JobRow, Jobs as Page, QueueRow } from '../src/dashboard/protocol.ts';
import { call } from './api.ts';
import { type Change, ChangeDialog } from './change.tsx';
import { JobButtons, QueueButtons } from './job-changes.tsx';
import { Job } from './job-detail.tsx';
import { Alert, Button, Card, type Column, fieldsOf, Name, Switches, Table } from './parts.tsx';
import {
  At,
  addressOf,
  COUNTED,
  Condition,
  ENDED,
  hasEnded,
  type OnFindings,
  type QueuePlace,
  Short,
  STATES,
  Text,
  useFindings,
  usePolled,
} from './queue-parts.tsx';
import { count, duration } from './words.ts';

/** One queue, with its jobs in one state or with one job. */
export function Jobs({ place, onFindings }: { place: QueuePlace; onFindings: OnFindings }): VNode {
  const { key, name, state, id } = place;
  const { isEditing, showsValues: hasValues } = useContext(Switches);
  const [cursors, setCursors] = useState<Readonly<Record<string, readonly string[]>>>({});
  const [change, begin] = useState<Change | null>(null);
  const [round, setRound] = useState(0);
  const pages = cursors[state] ?? [];
  const request = { key, name, state, hasValues, isNewestFirst: true, after: pages.at(-1) ?? null };
  const { value, error } = usePolled(JSON.stringify(request), () => call('Jobs', request), round);
  // The counts stay in place while another state loads.
  const last = useRef<Page | undefined>(undefined);
  if (value || error) last.current = value;
  const { queue, mayWrite } = last.current ?? {};
  useFindings(queue && [queue], onFindings);
  const editor = isEditing && mayWrite ? { place, begin } : null;
  const buttons = editor && ((job: JobRow) => <JobButtons {...editor} job={job} />);
  const columns = columnsOf(place, value?.rows ?? []);
  if (buttons && !hasEnded(state)) columns.push(['Actions', buttons, 'figure']);
  const turn = (to: readonly string[]): void => setCursors({ [state]: to });
  const next = value?.next ?? null;
  const onClose = (): void => {
    begin(null);
    setRound(round + 1);
  };
  const hint = mayWrite ? 'Enable editing to change jobs.' : 'You may only read this queue.';
  return (
    <>
      <Head place={place} queue={queue}>
        {queue && (editor ? <QueueButtons {...editor} queue={queue} /> : <small>{hint}</small>)}
      </Head>
      <Alert text={error} />
      {id !== '' && <Job place={place} round={round} buttons={buttons} />}
      {id === '' && !error && (
        <Card title={`${STATES[state].title} jobs`} tools={<small>{STATES[state].about}</small>}>
          <Table
            label="Jobs"
            columns={columns}
            rows={value?.rows}
            idOf={(job) => job.id}
            empty={`No ${state} jobs${next === null && pages.length === 0 ? '' : ' on this page'}.`}
          />
          <div class="tools">
            {pages.length > 0 && <Button onClick={() => turn(pages.slice(0, -1))}>Previous</Button>}
            {next !== null && <Button onClick={() => turn([...pages, next])}>Next page</Button>}
          </div>
        </Card>
      )}
      {change && <ChangeDialog change={change} onClose={onClose} />}
    </>
  );
}

function Head(props: {
  place: QueuePlace;
  queue: QueueRow | undefined;
  children: VNode | undefined;
}): VNode {
  const { place, queue } = props;
  const { key, name } = place;
  const find = (event: Event): void =>
    location.assign(addressOf({ ...place, id: fieldsOf(event)('job') }));
  const title = (
    <span class="path">
      <a href={addressOf({})}>All queues</a> / {key && <Name of={key} />} <Text of={name} />
    </span>
  );
  return (
    <Card title={title} tools={props.children}>
      {queue && (
        <div class="tools">
          <Condition of={queue} />
          <small>
            Workers: {count(queue.workers)} · Oldest wait: {duration(queue.oldestMs)}
          </small>
        </div>
      )}
      <div class="bar">
        <nav aria-label="States">
          {[...COUNTED, ...ENDED].map((state) => (
            <a
              key={state}
              href={addressOf({ key, name, state })}
              aria-current={state === place.state && place.id === '' ? 'page' : undefined}
            >
              {STATES[state].title}{' '}
              {queue && !hasEnded(state) && queue[state] > 0 && (
                <span class={`badge ${STATES[state].tone}`}>{count(queue[state])}</span>
              )}
            </a>
          ))}
        </nav>
        <form onSubmit={find}>
          <input type="search" name="job" aria-label="Job id" placeholder="Find a job by its id" />
        </form>
      </div>
    </Card>
  );
}

/** Omits the columns that no row fills. */
function columnsOf(place: QueuePlace, rows: readonly JobRow[]): Column<JobRow>[] {
  const link = ({ id }: JobRow): VNode => (
    <a class="short" href={addressOf({ ...place, id })}>
      <Text of={id} />
    </a>
  );
  const all: readonly (readonly [keyof JobRow, ...Column<JobRow>])[] = [
    ['id', 'Job', link],
    ['group', 'Group', ({ group }) => <Short of={group} />],
    ['value', place.state === 'done' ? 'Result' : 'Data', ({ value }) => <Text of={value} />],
    ['error', 'Last error', ({ error }) => <Text of={error} />],
    ['waitsFor', 'Waits for', ({ waitsFor }) => <Short of={waitsFor} />],
    ['priority', 'Priority', ({ priority }) => count(priority), 'figure'],
    ['addedMs', 'Added', ({ addedMs }) => <At ms={addedMs} />, 'figure'],
    ['dueMs', 'Due', ({ dueMs }) => <At ms={dueMs} />, 'figure'],
    ['failedMs', 'Failed', ({ failedMs }) => <At ms={failedMs} />, 'figure'],
    ['endedMs', 'Ended', ({ endedMs }) => <At ms={endedMs} />, 'figure'],
    ['attempts', 'Attempts', ({ attempts }) => count(attempts), 'figure'],
    ['runs', 'Runs', ({ runs }) => count(runs), 'figure'],
  ];
  const filled = all.filter(([field]) => rows.some((row) => row[field] !== null));
  return filled.map(([, ...column]) => column);
}
