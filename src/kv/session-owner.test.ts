import { expect, test } from 'vitest';
import { API_LIMITS, type OpenSession } from '../api/index.ts';
import { memoryStore } from '../store/index.ts';
import { KV_LIMITS } from './limits.ts';
import { Sessions } from './sessions.ts';
import { Tables } from './tables.ts';

function opening(mark: number): OpenSession {
  const nonce = new Uint8Array(API_LIMITS.sessionNonceBytes).fill(mark);
  return { type: 'openSession', name: Uint8Array.of(1), nonce, ttlMs: 60_000 };
}

test('a fenced opening does not make its user the owner of the session', () => {
  const tables = new Tables(memoryStore());
  const time = { sessionTimeMs: 0 };
  const sessions = new Sessions({ tables, limits: KV_LIMITS, nextId: 1, time });
  sessions.open(opening(1));
  sessions.open(opening(2));
  sessions.flush();
  expect(() => sessions.open(opening(1), 'ann')).toThrow('taken over');
  expect(sessions.open(opening(3), 'bob').incarnation).toBe(3);
  expect(() => sessions.open(opening(4), 'ann')).toThrow('belongs to another user');
});
