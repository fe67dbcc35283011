import { expect, test } from 'vitest';
import { planMembers, planPreferred } from './member-plan.ts';

test('a preferred leader is a member, given by its name or by any of its hosts', () => {
  const members = planMembers(['a.example,10.0.0.1', 'b.example']);
  expect(planPreferred(['10.0.0.1, b.example'], members)).toEqual(['a.example', 'b.example']);
  expect(() => planPreferred(['x.example'], members)).toThrow("'x.example' is not a member");
});
