import { beforeEach, vi } from 'vitest';
import { told } from '../unknown-options.ts';

/** Returns a function that gives the present test's warnings, also those that were printed before. */
export function collectFirstWarnings(): () => readonly string[] {
  let warnings: string[] = [];
  beforeEach(() => {
    warnings = [];
    told.clear();
    const warned = vi.spyOn(process, 'emitWarning').mockImplementation((said) => {
      warnings.push(String(said));
    });
    return () => warned.mockRestore();
  });
  return () => warnings;
}
