export const DASHBOARD_LIMITS = {
  /** Time between two points of the plots. */
  pointMs: 5_000,
  /** One hour. */
  pointsMax: 720,
  /** Calls that are timed for one point, on average. */
  samplesPerPoint: 250,
  slowMs: 100,
  slowCallsMax: 30,
  prefixesMax: 32,
  /** Events of one member's timeline. */
  eventsMax: 256,
  /** Time between two questions to a member, and between two updates of a viewer. */
  roundMs: 1_000,
  /** Many viewers make the rounds longer, which bounds their cost. */
  roundMsPerViewer: 40,
  roundMsMax: 5_000,
  /** A member that is silent for this long is shown as missing. */
  silenceMs: 3_000,
  viewersMax: 500,
  /** A viewer with more unread bytes loses its stream. */
  unreadBytesMax: 512 * 1024,
  /** The stream of a user ends after this time, so that the login is checked again. */
  loginMs: 60_000,
  /** The largest write in base64, and its key. */
  requestBytesMax: 2_200_000,
  /** Rows in one answer. */
  rowsMax: 50,
  /** Keys shown for one lease or one lock. */
  keysPerRowMax: 10,
  /** Rows read in one step of a scan. */
  stepRows: 16,
  scansMax: 1_000,
  /** Changes that a watch examines for one update. */
  watchedMax: 20_000,
} as const;
