/** The dashboard's record of events, in the data directory. A recovery removes it. */
export const TIMELINE_FILE = 'TIMELINE';
