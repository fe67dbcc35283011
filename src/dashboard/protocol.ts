/*
 * The page calls `POST dashboard/api/METHOD` with JSON. Page and member come from one build, so
 * this is not a stable interface. Times named `atMs` count from 1970. Ids are hexadecimal.
 */

/** Keys and values are bytes, and need not be text. */
export type Base64 = string;

/** The methods with one answer. `Follow` takes a `View` and answers with lines of `News`. */
export interface Calls {
  List(request: { key: Base64; from: Base64 }): Listing;
  History(request: { key: Base64; from: ChangeId | null }): KeyHistory;
  Value(request: { key: Base64; id: ChangeId }): { readonly value: Base64 };
  Put(request: ShownKey & { value: Base64 }): Done;
  Append(request: ShownKey & { value: Base64 }): Done;
  Delete(request: ShownKey): Done;
  MoveLeader(request: { member: string; term: number }): Done;
  AddMember(request: NewMember): Done;
}

export interface ShownKey {
  readonly key: Base64;
  /** The key's revision in the preview; 0 if the key did not exist. */
  readonly revision: number;
}

export interface NewMember {
  readonly name: string;
  readonly peerUrl: string;
  readonly replaces: string | null;
  /** `Cluster.membersHash` of the preview. */
  readonly membersHash: string;
}

export interface Done {
  readonly text: string;
}

export interface Failure {
  readonly error: string;
}

/** One level of the key tree. A folder is a prefix that ends with `/`. */
export interface Listing {
  readonly entries: readonly { readonly key: Base64; readonly isFolder: boolean }[];
  readonly next: Base64 | null;
}

export interface ChangeId {
  readonly revision: number;
  readonly sub: number;
}

/** A change of a key, without the value. */
export interface Version {
  readonly key: Base64;
  readonly id: ChangeId;
  /** Size of the value; null for a deletion. */
  readonly bytes: number | null;
  readonly lease: string | null;
}

export interface KeyHistory {
  /** Newest first. */
  readonly versions: readonly Version[];
  readonly next: ChangeId | null;
  /** Compaction has discarded older versions. */
  readonly isCompacted: boolean;
  readonly mayWrite: boolean;
}

/** The data that a viewer follows besides the cluster. `key` is a prefix. */
export type View =
  | { readonly type: 'cluster' }
  | { readonly type: 'watch'; readonly key: Base64; readonly from: ChangeId | null }
  | { readonly type: 'locks'; readonly key: Base64 }
  | { readonly type: 'leases' | 'sessions'; readonly key: Base64; readonly from: string }
  /** The time of the newest point that the viewer has, by member. */
  | { readonly type: 'activity'; readonly afterMs: Readonly<Record<string, number>> };

export interface News {
  readonly viewer?: { readonly user: string | null; readonly isRoot: boolean };
  readonly cluster?: Cluster;
  readonly timeline?: readonly TimelineEvent[];
  readonly watch?: { readonly changes: readonly Version[]; readonly skippedRevisions: number };
  readonly leases?: Rows<LeaseRow>;
  readonly sessions?: Rows<SessionRow>;
  readonly locks?: { readonly rows: readonly LockRow[]; readonly hasMore: boolean };
  readonly activity?: ClusterActivity;
  /** The view that continues after this line, also on a new stream. */
  readonly resume?: View;
  /** The view cannot be shown. The stream continues with the cluster. */
  readonly refusal?: string;
}

export interface Rows<Row> {
  readonly rows: readonly Row[];
  readonly next: string | null;
}

export interface Cluster {
  readonly atMs: number;
  /** The member that serves the page. */
  readonly self: string;
  readonly term: number;
  readonly revision: number;
  /** Null while they are being counted. */
  readonly keys: number | null;
  readonly sessions: number;
  readonly stateBytes: number;
  readonly membersHash: string;
  readonly members: readonly MemberRow[];
  readonly health: 'well' | 'warning' | 'critical';
  /** At least one. If all is well, it says so and has no next step. */
  readonly findings: readonly { readonly text: string; readonly next: string | null }[];
}

export interface MemberRow {
  readonly id: string;
  readonly name: string;
  readonly role: 'leader' | 'follower' | 'candidate' | 'learner' | 'joining' | 'no answer';
  readonly clientUrls: readonly string[];
  /** Null if the member does not answer. A null inside means that it does not tell. */
  readonly figures: {
    readonly version: string;
    readonly term: number;
    readonly commitIndex: number;
    readonly appliedIndex: number;
    readonly lag: number;
    readonly diskMs: number | null;
    readonly networkMs: number | null;
    readonly memoryBytes: number | null;
  } | null;
}

export interface TimelineEvent {
  readonly atMs: number;
  readonly kind:
    | 'elected'
    | 'leaderless'
    | 'started'
    | 'recovered'
    | 'stopped'
    | 'snapshotSent'
    | 'snapshotInstalled'
    | 'backup';
  /** The member that the event is about. */
  readonly member: string;
  /** Only for `elected`. */
  readonly term?: number;
}

export interface LeaseRow {
  readonly id: string;
  readonly ttlMs: number;
  readonly remainingMs: number;
  readonly keys: readonly Base64[];
  readonly hasMore: boolean;
}

export interface SessionRow {
  readonly id: string;
  readonly name: Base64 | null;
  readonly owner: string | null;
  readonly incarnation: number;
  readonly lastSeq: number;
  readonly ackedSeq: number;
}

export interface LockRow {
  readonly name: Base64;
  /** The holder, then the first waiters. */
  readonly queue: readonly (Version & { readonly token: number })[];
  readonly waiting: number;
}

/** One member's figures over a few seconds. Latencies are null without calls. */
export type Point = readonly [
  atMs: number,
  writesPerSecond: number,
  readsPerSecond: number,
  medianMs: number | null,
  p99Ms: number | null,
  stateBytes: number,
  logBytes: number,
  memoryBytes: number | null,
  keys: number | null,
];

export interface SlowCall {
  readonly atMs: number;
  readonly ms: number;
  readonly type: string;
  /** The first key of the call; empty if it has none. */
  readonly key: Base64;
}

export interface BusyPrefix {
  /** Empty for keys without a `/`. */
  readonly prefix: Base64;
  readonly perSecond: number;
}

export interface ClusterActivity {
  /** New points by member, oldest first. */
  readonly points: Readonly<Record<string, readonly Point[]>>;
  readonly slow: readonly (SlowCall & { readonly member: string })[];
  readonly busy: readonly BusyPrefix[];
}

/** A line of the stream `Demo`, which only the demo serves. */
export interface DemoNews {
  readonly phase: 'script' | 'visitor' | 'busy' | 'verifying' | 'passed' | 'failed';
  readonly acknowledged: number;
  /** The latest events, or the verdict. */
  readonly lines: readonly string[];
}

export type DemoWish =
  | { readonly type: 'kill' | 'freeze' | 'isolate'; readonly member: string }
  | { readonly type: 'pause' | 'finish' };
