import { expect, test, vi } from 'vitest';
import type { KvService, Query } from '../../api/index.ts';
import { serviceOf } from './caller-service.ts';

test.each<Partial<Query>>([
  {},
  { page: true },
  { withUsages: true },
  { holdMs: 1 },
  { answerBytesMax: 1 },
])('a query with %j runs with the rights of its caller', (fields) => {
  const [read, caller] = [vi.fn(), { user: 'ann', revision: 1 }];
  serviceOf({ read } as unknown as KvService, caller).read(fields as Query, () => {});
  expect(read.mock.lastCall?.[0]).toEqual({ ...fields, caller });
});
