import { afterEach, expect, test, vi } from 'vitest';
import { returnFreedMemory } from './freed-memory.ts';

afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

test('a process that cannot measure its memory says so once, and keeps trying', () => {
  vi.useFakeTimers();
  const measure = vi.spyOn(process.memoryUsage, 'rss').mockImplementation(() => {
    throw new Error('ENOENT: no such file or directory, uv_resident_set_memory');
  });
  const log = { debug: vi.fn(), warn: vi.fn() };
  returnFreedMemory(log, 10);
  vi.advanceTimersByTime(30);
  expect(measure).toHaveBeenCalledTimes(4);
  expect(log.warn).toHaveBeenCalledOnce();
});
