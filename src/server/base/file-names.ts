/** The dashboard's record of events, in the data directory. A recovery removes it. */
export const TIMELINE_FILE = 'TIMELINE';

/** The map between wall time and revision, in the data directory. */
export const TIMES_FILE = 'TIMES';
