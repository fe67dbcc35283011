/** The dashboard's record of events, in the data directory. A recovery removes it. */
export const TIMELINE_FILE = 'TIMELINE';

/** The map between wall time and revision, in the data directory. */
export const TIMES_FILE = 'TIMES';

/** An empty file in a data directory for which `--dual-stack-if-new` takes effect. */
export const DUAL_STACK_FILE = 'DUAL_STACK';
