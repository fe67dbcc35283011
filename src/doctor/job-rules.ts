import { counted, type Examination, type Problem } from './examination.ts';

/** Jobs belong to applications, so their troubles must not halt an upgrade of the cluster. */
export function troubledJobs({ present }: Examination): readonly Problem[] {
  const metrics = present.find(({ status }) => status.role === 'leader')?.metrics;
  const total = (name: string, state?: string): number =>
    (metrics?.all(name) ?? [])
      .filter(({ labels }) => labels['state'] === state)
      .reduce((sum, { value }) => sum + value, 0);
  const failed = total('quorate_queue_jobs', 'failed');
  const unserved = total('quorate_queue_jobs_without_worker');
  if (failed + unserved === 0) return [];
  const text = `Queues have ${counted(failed, 'failed job')}, and ${unserved} without a worker.`;
  return [{ kind: 'jobs', members: [], text, next: 'Look at them with `quorate queue`.' }];
}
