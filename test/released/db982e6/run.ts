import { useMigration } from './program/migration.ts';
import { useRaces } from './program/races.ts';
import { useRunKeys } from './program/run-keys.ts';

/** Programs in program/ that use the exports that this release has added. */
export const PROGRAMS: readonly ((directory: string) => Promise<void>)[] = [
  useMigration,
  useRaces,
  useRunKeys,
];
