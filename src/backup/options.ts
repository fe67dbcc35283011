import type { MembersOptions } from '../client/index.ts';
import type { Bucket, S3Options } from '../io/bucket/index.ts';
import { type Log, type OptionNames, unknownOptions } from '../io/index.ts';
import { BackupError } from './error.ts';

export interface ArchiveOptions {
  /** A directory, `s3://BUCKET/FOLDER`, or a bucket of your own. */
  readonly archive: string | Bucket;
  /** Default: from AWS's variables and profile, and the variables for proxies. */
  readonly s3?: S3Options | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** The total is an estimate. */
export type OnProgress = (work: string, bytes: number, totalBytes: number) => void;

export interface BackupOptions extends ArchiveOptions, Omit<MembersOptions, 'signal'> {
  /** How far back restores reach. Default: 30 days. */
  readonly keepMs?: number | 'forever' | undefined;
  /** Public keys of `age`. Default: no encryption. */
  readonly recipients?: readonly string[] | undefined;
  /** Takes a base at the start, as after damage or to end encryption. Default false. */
  readonly newBase?: boolean | undefined;
  /** Default: warnings go to the console. */
  readonly log?: Pick<Log, 'info' | 'warn'> | undefined;
  readonly onProgress?: OnProgress | undefined;
  /** Called whenever a later state can be restored. */
  readonly onStored?: ((point: { revision: number; time: Date }) => void) | undefined;
}

export interface ReplayOptions extends ArchiveOptions {
  /** A life's id, or its first digits. A restore needs it if the archive has several lives. */
  readonly life?: string | undefined;
  /** Secret keys of `age`. */
  readonly identities?: readonly string[] | undefined;
  /** Gets a temporary copy of the state. Default: the system's directory for temporary files. */
  readonly workDir?: string | undefined;
  readonly onProgress?: OnProgress | undefined;
}

/** Without `at` and `revision`, it means the newest state. */
export interface RestoreOptions extends ReplayOptions {
  readonly at?: Date | undefined;
  readonly revision?: number | undefined;
}

type Kind = readonly [wanted: string, fits: (value: unknown) => boolean];

const isText = (value: unknown): boolean => typeof value === 'string' && value !== '';
const isCount = (value: unknown): boolean => Number.isSafeInteger(value) && Number(value) > 0;
const hasMethods = (value: unknown, names: readonly string[]): boolean =>
  names.every((name) => typeof Reflect.get(Object(value), name) === 'function');

const TEXT: Kind = ['a text', isText];
const KEYS: Kind = [
  'a list of keys',
  (all) => Array.isArray(all) && all.length > 0 && all.every(isText),
];
const FUNCTION: Kind = ['a function', (value) => typeof value === 'function'];
const DATE: Kind = ['a Date', (value) => value instanceof Date && !Number.isNaN(value.getTime())];
const CHECKED_BY_CLIENT: Kind = ['', () => true];
const S3_NAMES: OptionNames<S3Options> = {
  endpoint: true,
  region: true,
  credentials: true,
  addressing: true,
  headers: true,
  caFile: true,
  proxy: true,
};

export const ARCHIVE_KINDS: Record<keyof ArchiveOptions, Kind> = {
  archive: [
    'a directory, an s3:// URL or a bucket',
    (value) => isText(value) || hasMethods(value, ['put', 'get', 'list', 'delete']),
  ],
  s3: [
    'an object of endpoint, region, credentials, addressing, headers, caFile and proxy',
    (value) => Object(value) === value && unknownOptions(value, S3_NAMES).length === 0,
  ],
  signal: ['an AbortSignal', (value) => hasMethods(value, ['throwIfAborted'])],
};

export const BACKUP_KINDS: Record<keyof BackupOptions, Kind> = {
  ...ARCHIVE_KINDS,
  endpoints: CHECKED_BY_CLIENT,
  tls: CHECKED_BY_CLIENT,
  auth: CHECKED_BY_CLIENT,
  timeoutMs: CHECKED_BY_CLIENT,
  keepMs: [
    "a whole number above 0, or 'forever'",
    (value) => isCount(value) || value === 'forever',
  ],
  recipients: KEYS,
  newBase: ['true or false', (value) => typeof value === 'boolean'],
  log: ['an object with info and warn', (value) => hasMethods(value, ['info', 'warn'])],
  onProgress: FUNCTION,
  onStored: FUNCTION,
};

const REPLAY_KINDS: Record<keyof ReplayOptions, Kind> = {
  ...ARCHIVE_KINDS,
  life: TEXT,
  identities: KEYS,
  workDir: TEXT,
  onProgress: FUNCTION,
};

export const VERIFY_KINDS = { ...REPLAY_KINDS, since: DATE };

export const RESTORE_KINDS: Record<keyof RestoreOptions, Kind> = {
  ...REPLAY_KINDS,
  at: DATE,
  revision: ['a whole number above 0', isCount],
};

/** Also refuses unknown options: a misspelled one could leave a backup unencrypted. */
export function checkOptions(given: ArchiveOptions, kinds: Record<string, Kind>): void {
  const [unknown] = unknownOptions(given, kinds);
  if (unknown !== undefined) throw new BackupError('INVALID_ARGUMENT', unknown);
  for (const [name, [wanted, fits]] of Object.entries(kinds)) {
    const value: unknown = Reflect.get(Object(given), name);
    if ((value === undefined && name !== 'archive') || fits(value)) continue;
    throw new BackupError('INVALID_ARGUMENT', `${name} must be ${wanted}`);
  }
}
