import { expect, test } from 'vitest';
import { seedsOr } from '../../../../io/testing/variables.ts';
import { setClocksWrong } from './scenario.ts';

test('wrong clocks start no job early, and hold none back', async () => {
  for (const seed of seedsOr(2)) {
    const { failure, stage } = await setClocksWrong(seed, { trace: null, planted: {} });
    expect(failure, `SEED=${seed} npx vitest run scenarios/clocks`).toBeNull();
    expect(stage.counters.get('clocks: start judged')).toBeGreaterThan(20);
  }
});
