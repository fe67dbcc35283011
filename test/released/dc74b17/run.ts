import { useJobs } from './program/jobs.ts';
import { useReplica } from './program/replica.ts';

/** Programs in program/ that use the exports that this release has added. */
export const PROGRAMS: readonly ((directory: string) => Promise<void>)[] = [useJobs, useReplica];
