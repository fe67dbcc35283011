import { absolutePath, type Clock, type Io, type Log, type LogFields } from '../../io/index.ts';
import { ConfigError } from '../options.ts';
import { type AuditLevel, isRecorded } from './audit-choice.ts';
import { AuditFile } from './audit-file.ts';

/** One call of a client: never a value, a password or a token. */
export interface AuditRecord {
  /** Null: nobody was logged in. */
  readonly user: string | null;
  /** Address of the client. */
  readonly remote: string;
  /** The path of the call: `/etcdserverpb.KV/Put`. */
  readonly method: string;
  /** `OK` or the name of the gRPC status: `PERMISSION_DENIED`. */
  readonly outcome: string;
  /** The key or range, or the name of the user or role: see `audit-target.ts`. */
  readonly target?: string;
  /** For a method with several uses: another method whose audit level applies. Not recorded. */
  readonly sortedAs?: string;
}

/** A record as it is kept. */
export interface AuditEntry extends Omit<AuditRecord, 'sortedAs'> {
  /** ISO 8601, UTC. */
  readonly time: string;
}

/** Takes a record of every call, and keeps those that its level asks for. */
export interface Audit {
  /** Whether `record` may keep calls of this method. Other calls need not be tracked. */
  follows(method: string): boolean;
  /** Returns at once and never throws. */
  record(entry: AuditRecord): void;
  /** Resolves when the last records are written, or after a timeout. Safe to call twice. */
  close(): Promise<void>;
}

/** Keeps nothing. */
export const noAudit: Audit = { follows: () => false, record: () => {}, close: async () => {} };

/** The destination of records: a file path or a callback. */
export type AuditOutput = string | ((entry: AuditEntry) => void);

/** Characters of a name or key that are kept. */
const TEXT_MAX = 1_000;

/** @throws ConfigError when the file cannot be written. */
export async function openAudit(
  output: AuditOutput | undefined,
  level: AuditLevel | undefined,
  { clock, log }: Pick<Io, 'clock' | 'log'>,
): Promise<Audit> {
  if (output === undefined) return noAudit;
  const kept = level ?? 'admin';
  if (typeof output === 'function') return auditTo(guarded(output, log), kept, clock);
  const path = absolutePath(output);
  const lossLine = (lost: number): string => lineOf({ time: timeOf(clock), lost });
  try {
    const file = await AuditFile.open({ path, clock, log, lossLine });
    const audit = auditTo((entry) => file.write(lineOf(entry)), kept, clock);
    return { ...audit, close: () => file.close() };
  } catch (cause) {
    const said = cause instanceof Error ? cause.message : String(cause);
    throw new ConfigError(`--audit-log: ${said}`, { cause });
  }
}

function auditTo(take: (entry: AuditEntry) => void, level: AuditLevel, clock: Clock): Audit {
  return {
    follows: (method) => isRecorded(method, 'PERMISSION_DENIED', level),
    record({ user, remote, method, outcome, target, sortedAs = method }) {
      if (!isRecorded(sortedAs, outcome, level)) return;
      const name = user === null ? null : cut(user);
      const more = target === undefined ? {} : { target: cut(target) };
      take({ time: timeOf(clock), user: name, remote, method: cut(method), outcome, ...more });
    },
    close: async () => {},
  };
}

/** An error in the user's callback must not fail a call or flood the log. */
function guarded(take: (entry: AuditEntry) => void, log: Log): (entry: AuditEntry) => void {
  let hasFailed = false;
  return (entry) => {
    try {
      take(entry);
    } catch (error) {
      const fields: LogFields = { error };
      if (!hasFailed) log.error('the audit callback threw an error', fields);
      hasFailed = true;
    }
  };
}

/** One line of JSON. */
export function lineOf(
  entry: AuditEntry | { readonly time: string; readonly lost: number },
): string {
  return `${JSON.stringify(entry)}\n`;
}

function timeOf(clock: Clock): string {
  return new Date(clock.wallMs()).toISOString();
}

function cut(text: string): string {
  return text.length <= TEXT_MAX ? text : `${text.slice(0, TEXT_MAX)}…`;
}
