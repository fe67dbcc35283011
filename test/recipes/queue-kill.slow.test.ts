import { test } from 'vitest';
import { startApplication, TEST_MS } from '../examples/application.ts';
import { faultWorkers, ROUNDS } from './queue-faults.ts';

test('jobs commit once and in order under kill -9, SIGSTOP and a dead leader', {
  timeout: ROUNDS * TEST_MS,
}, async () => {
  const { clerk, run, killLeader } = await startApplication('test/recipes/queue-worker.js');
  await faultWorkers(clerk, () => run('quorate'), killLeader);
});
