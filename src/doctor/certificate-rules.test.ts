import { expect, test } from 'vitest';
import { noticesOf, problemsOf } from './index.ts';
import { examination, present } from './testing/examinations.ts';

test.each([
  ['client', 'host', 3, 'notice'],
  ['client', 'authority', 3, 'notice'],
  ['client', 'usage', 1, 'problem'],
  ['client', 'not-reloaded', 1, 'problem'],
  ['peer', 'admits-clients', 3, 'notice'],
  ['peer', 'shared-authority', 3, 'notice'],
  ['peer', 'name', 3, 'notice'],
  ['peer', 'host', 1, 'notice'],
  ['peer', 'host', 3, 'problem'],
  ['peer', 'usage', 3, 'problem'],
  ['peer', 'not-reloaded', 3, 'problem'],
])("the %s port's %s in a cluster of %i is a %s", (port, kind, size, level) => {
  const metrics = `quorate_tls_certificate_problem{port="${port}",kind="${kind}"} 1`;
  const seen = examination([present('a', { metrics }), present('b'), present('c')].slice(0, size));
  const found = { problem: problemsOf(seen), notice: noticesOf(seen) };
  expect(found).toMatchObject({ problem: [], notice: [], [level]: [{ kind: 'certificate' }] });
});
