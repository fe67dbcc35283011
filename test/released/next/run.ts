/** Programs in program/ that use the exports that this release has added. */
export const PROGRAMS: readonly ((directory: string) => Promise<void>)[] = [];
