import { useBatch } from './program/batch.ts';
import { useReplays } from './program/replays.ts';

/** Programs in program/ that use the exports that this release has added. */
export const PROGRAMS: readonly ((directory: string) => Promise<void>)[] = [useBatch, useReplays];
