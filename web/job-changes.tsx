import type { VNode } from 'preact';
import type { JobRow, QueueRow } from '../src/dashboard/protocol.ts';
import { call } from './api.ts';
import type { Change, Preview } from './change.tsx';
import { BULK_MS_MAX, retryAll, retryOne } from './job-retries.tsx';
import { Button } from './parts.tsx';
import { clearQueue } from './queue-clear.tsx';
import { type QueuePlace, Text } from './queue-parts.tsx';
import { count } from './words.ts';

const OF_JOB = {
  discard: ['Discard', 'is deleted with its data, and its id becomes free.'],
  cancel: ['Cancel', 'is deleted, and commits nothing more. Its effects so far stay.'],
} as const;

interface Editor {
  readonly place: QueuePlace;
  /** Takes a function, because some dialogs have to read first. */
  readonly begin: (make: () => Change | Promise<Change>) => void;
}

/** `mayAwait`: the job's own page also offers events that the handler has not asked for yet. */
export function JobButtons(props: Editor & { job: JobRow; mayAwait: boolean }): VNode {
  const { place, begin, job } = props;
  const { id, state } = job;
  const button = (verb: string, make: Parameters<Editor['begin']>[0]): VNode => (
    <Button key={verb} label={`${verb} ${id}`} onClick={() => begin(make)}>
      {verb}
    </Button>
  );
  const removal = state === 'failed' ? 'discard' : 'cancel';
  if (state === 'done' || state === 'cancelled') return <span />;
  return (
    <span class="tools actions">
      {state === 'failed' && button('Retry', () => retryOne(place, id))}
      {(props.mayAwait || job.events.length > 0) && button('Send event', () => send(place, id))}
      {state === 'delayed' && button('Wake', () => wake(place, id))}
      {button(OF_JOB[removal][0], () => remove(place, id, removal))}
    </span>
  );
}

function TheJob({ place, id }: { place: QueuePlace; id: string }): VNode {
  return (
    <>
      The job <Text of={id} /> of the queue <Text of={place.name} />
    </>
  );
}

async function remove(place: QueuePlace, id: string, type: keyof typeof OF_JOB): Promise<Change> {
  const [{ key, name }, [verb, effect]] = [place, OF_JOB[type]];
  const { children = null, parent = null } = (await call('Job', { key, name, id })).job ?? {};
  const fields = (
    <fieldset class="stack options">
      <legend>Its children: {children}</legend>
      <label>
        <input type="checkbox" name="children" />
        <span>Also cancel its pending children, and theirs</span>
      </label>
    </fieldset>
  );
  const preview = (field: (name: string) => string): Preview => {
    const withChildren = field('children') === 'on';
    const shown = (
      <p>
        <TheJob place={place} id={id} /> {effect}
        {children !== null &&
          ` Its pending children ${withChildren ? 'are cancelled too' : 'go on'}.`}
        {parent !== null && type === 'cancel' && ' Its parent gets the error JOB_CANCELLED.'}
      </p>
    );
    const request = { type, key, name, id, withChildren };
    return {
      shown,
      apply: () => call('ChangeJob', request, withChildren ? BULK_MS_MAX : undefined),
    };
  };
  const choice = children !== null && type === 'cancel' && { fields };
  return { title: `${verb} a job`, preview, refusal: 'Leave it', ...choice };
}

async function wake(place: QueuePlace, id: string): Promise<Change> {
  const { key, name } = place;
  const { job } = await call('Job', { key, name, id });
  const { timeline = [], waits = [], sleep: named = null } = job ?? {};
  const open = waits.flatMap((at) => timeline[at] ?? []);
  const awaited = open.filter(({ kind, dueMs }) => kind !== 'event' && dueMs !== null);
  const lost = timeline.filter(
    ({ kind, state, isAwaited }) => kind === 'sleep' && state === 'waiting' && !isAwaited,
  );
  const timed = awaited.length > 0 ? awaited : lost;
  // Without a name, the member ends the wait that the job itself names, perhaps a lost one.
  const mayEndNone =
    named === null && lost.length === 0 && timed.every(({ kind }) => kind === 'sleep');
  const choices = [...(mayEndNone ? [null] : []), ...timed];
  const fields = (
    <fieldset class="stack options">
      <legend>The wait that ends now</legend>
      {choices.map((row, at) => (
        <label key={at}>
          <input type="radio" name="wait" value={at} defaultChecked={at === 0} />
          {row === null ? (
            <span>None: only run the handler</span>
          ) : (
            <span>
              The {row.kind === 'sleep' ? 'sleep' : 'pause of the step'} <Text of={row.name} />
            </span>
          )}
        </label>
      ))}
    </fieldset>
  );
  const preview = (field: (name: string) => string): Preview => {
    const sleep = choices[choices.length > 1 ? Number(field('wait')) : 0]?.name ?? null;
    const shown = (
      <p>
        <TheJob place={place} id={id} /> runs now.
        {sleep !== null && [' Its wait ', <Text of={sleep} />, ' ends.']}
        {open.length > timed.length && ' Its wait for an event or a child goes on.'}
      </p>
    );
    return { shown, apply: () => call('ChangeJob', { type: 'promote', key, name, id, sleep }) };
  };
  return {
    title: 'Wake a job',
    preview,
    refusal: 'Leave it',
    ...(choices.length > 1 && { fields }),
  };
}

async function send(place: QueuePlace, id: string): Promise<Change> {
  const { key, name } = place;
  const { events = [] } = (await call('Job', { key, name, id })).job ?? {};
  const fields = (
    <>
      <label>
        Event <input name="event" list="events" defaultValue={events[0] ?? ''} required />
      </label>
      <datalist id="events">
        {events.map((event) => (
          <option key={event} value={event} />
        ))}
      </datalist>
      <label>
        Data, as JSON{' '}
        <textarea name="data" rows={4} defaultValue="true" spellcheck={false} required />
      </label>
    </>
  );
  const preview = (field: (name: string) => string): Preview => {
    const [event, data] = [field('event'), field('data')];
    try {
      JSON.parse(data);
    } catch (cause) {
      throw new Error('the data must be JSON, such as true, "text" or {"cents":500}', { cause });
    }
    const shown = (
      <>
        <p>
          <TheJob place={place} id={id} /> gets the event <Text of={event} />. Only the first event
          of a name counts, so the real sender can no longer deliver it.
        </p>
        <pre>
          <Text of={data} hasLines />
        </pre>
        {!events.includes(event) && (
          <p class="alert warning">The job does not wait for this event now.</p>
        )}
      </>
    );
    return { shown, apply: () => call('ChangeJob', { type: 'send', key, name, id, event, data }) };
  };
  return { title: 'Send an event', fields, preview };
}

export function QueueButtons({ place, begin, queue }: Editor & { queue: QueueRow }): VNode {
  const { key, name, state, id } = place;
  const filter = place.filter || null;
  const which = filter === null ? 'all' : 'these';
  const failed =
    filter === null
      ? `all its failed jobs, at present ${count(queue.failed)}`
      : 'all its failed jobs that have the chosen error';
  const texts = {
    pause: ['Pause', 'starts no more jobs. Running jobs finish, and new ones wait.'],
    resume: ['Resume', 'starts jobs again.'],
    discardAll: [`Discard ${which}`, `deletes ${failed}, with their data.`],
  } as const;
  const button = (type: keyof typeof texts): VNode => {
    const [title, effect] = texts[type];
    const shown = (
      <p>
        The queue <Text of={name} /> {effect}
        {type === 'pause' && queue.schedules > 0 && ' Its schedules go on adding jobs.'}
      </p>
    );
    const request = { type, key, name, filter: type === 'discardAll' ? filter : null };
    const preview = () => ({ shown, apply: () => call('ChangeQueue', request, BULK_MS_MAX) });
    return <Button onClick={() => begin(() => ({ title, preview }))}>{title}</Button>;
  };
  const showsFailed = state === 'failed' && id === '' && queue.failed > 0;
  return (
    <div class="tools">
      {showsFailed && <Button onClick={() => begin(() => retryAll(place))}>Retry {which}</Button>}
      {showsFailed && button('discardAll')}
      {id === '' && <Button onClick={() => begin(() => clearQueue(place, queue))}>Clear</Button>}
      {button(queue.isPaused ? 'resume' : 'pause')}
    </div>
  );
}
