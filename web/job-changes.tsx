import type { VNode } from 'preact';
import type { JobRow, QueueRow } from '../src/dashboard/protocol.ts';
import { call } from './api.ts';
import type { Change } from './change.tsx';
import { Button } from './parts.tsx';
import { type QueuePlace, Text } from './queue-parts.tsx';
import { count } from './words.ts';

/** A change of all failed jobs may take long. */
const BULK_MS_MAX = 3_600_000;

const OF_JOB = {
  retry: ['Retry', 'gets new attempts, and keeps its finished steps.'],
  discard: ['Discard', 'is deleted with its data, and its id becomes free.'],
  promote: ['Run now', 'stops waiting for its time. A wait for an event goes on.'],
  cancel: ['Cancel', 'is deleted, and commits nothing more. Its effects so far stay.'],
} as const;

const BY_STATE = {
  ready: ['cancel'],
  waiting: ['cancel'],
  delayed: ['promote', 'cancel'],
  running: ['cancel'],
  failed: ['retry', 'discard'],
  done: [],
  cancelled: [],
} as const;

interface Editor {
  readonly place: QueuePlace;
  readonly begin: (change: Change) => void;
}

export function JobButtons({ place: { key, name }, begin, job }: Editor & { job: JobRow }): VNode {
  const { id, state } = job;
  const types = BY_STATE[state].filter((type) => type !== 'promote' || job.dueMs !== null);
  const buttons = types.map((type) => {
    const [verb, effect] = OF_JOB[type];
    const shown = (
      <p>
        The job <Text of={id} /> of the queue <Text of={name} /> {effect}
      </p>
    );
    const preview = () => ({ shown, apply: () => call('ChangeJob', { type, key, name, id }) });
    const title = type === 'promote' ? 'Run a job now' : `${verb} a job`;
    return (
      <Button
        key={type}
        label={`${verb} ${id}`}
        onClick={() => begin({ title, preview, refusal: 'Leave it' })}
      >
        {verb}
      </Button>
    );
  });
  return <span class="tools actions">{buttons}</span>;
}

export function QueueButtons({ place, begin, queue }: Editor & { queue: QueueRow }): VNode {
  const { key, name, state, id } = place;
  const failed = `all its failed jobs, at present ${count(queue.failed)}`;
  const texts = {
    pause: ['Pause', 'starts no more jobs. Running jobs finish, and new ones wait.'],
    resume: ['Resume', 'starts jobs again.'],
    retryAll: ['Retry all', `gives new attempts to ${failed}.`],
    discardAll: ['Discard all', `deletes ${failed}, with their data.`],
  } as const;
  const button = (type: keyof typeof texts): VNode => {
    const [title, effect] = texts[type];
    const shown = (
      <p>
        The queue <Text of={name} /> {effect}
      </p>
    );
    const apply = () => call('ChangeQueue', { type, key, name }, BULK_MS_MAX);
    const preview = () => ({ shown, apply });
    return <Button onClick={() => begin({ title, preview })}>{title}</Button>;
  };
  const showsFailed = state === 'failed' && id === '' && queue.failed > 0;
  return (
    <div class="tools">
      {showsFailed && [button('retryAll'), button('discardAll')]}
      {button(queue.isPaused ? 'resume' : 'pause')}
    </div>
  );
}
