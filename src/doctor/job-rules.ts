import { counted, type Examination, type Problem } from './examination.ts';

/** The alerts `QuorateQueueSlow` and `QuorateQueueStuck` have the same bound. */
const SLOW_SECONDS = 900;

/** Jobs belong to applications, so their troubles must not halt an upgrade of the cluster. */
export function troubledJobs({ present }: Examination): readonly Problem[] {
  const metrics = present.find(({ status }) => status.role === 'leader')?.metrics;
  const valuesOf = (name: string, state?: string): number[] =>
    (metrics?.all(`quorate_queue_${name}`) ?? [])
      .filter(({ labels }) => labels['state'] === state)
      .map(({ value }) => value);
  const total = (values: number[]): number => values.reduce((sum, value) => sum + value, 0);
  const failed = total(valuesOf('jobs', 'failed'));
  const unserved = total(valuesOf('jobs_without_worker'));
  const ifLong = (name: string, said: string): string[] => {
    const seconds = Math.max(0, ...valuesOf(name));
    return seconds > SLOW_SECONDS ? [`${said} ${Math.floor(seconds / 60)} minutes.`] : [];
  };
  const sentences = [
    ...(failed + unserved === 0
      ? []
      : [`Queues have ${counted(failed, 'failed job')}, and ${unserved} without a worker.`]),
    ...ifLong('oldest_waiting_seconds', 'A job has waited for'),
    ...ifLong('schedule_overdue_seconds', 'A schedule is overdue by'),
    ...ifLong('blocking_run_seconds', 'Jobs wait behind a job that has run for'),
  ];
  if (sentences.length === 0) return [];
  const text = sentences.join(' ');
  return [{ kind: 'jobs', members: [], text, next: 'Look at them with `quorate queue`.' }];
}
