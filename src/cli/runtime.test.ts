import { expect, test } from 'vitest';
import { refusalOfRuntime } from './runtime.ts';

test('an older Node is refused, with the next step', () => {
  expect(refusalOfRuntime({ node: '24.1.0' })).toBe(
    'this is Node 24.1.0: install Node 26 or newer',
  );
});

test.each([{ node: '26.0.0' }, { node: '100.0.0' }, { node: '24.3.0', bun: '1.3.0' }])(
  'the runtime %j passes',
  (versions) => expect(refusalOfRuntime(versions)).toBeNull(),
);
