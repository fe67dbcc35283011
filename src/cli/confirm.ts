import { createInterface } from 'node:readline/promises';
import type { Host } from './host.ts';

/** Asks on the terminal. Only the answer "yes" agrees. */
export async function confirm(question: string, { stdin, signal }: Host): Promise<boolean> {
  const reader = createInterface({ input: stdin, output: process.stderr });
  try {
    const answer = await reader.question(`${question} Write yes: `, { signal });
    return answer.trim().toLowerCase() === 'yes';
  } catch (error) {
    // Ctrl-C, or the end of the input.
    if (error instanceof Error && error.name === 'AbortError') return false;
    throw error;
  } finally {
    reader.close();
  }
}
