import { createRequire } from 'node:module';
import { isatty } from 'node:tty';
import { type Logger, pino } from 'pino';
import type { Log, LogFields } from '../io/index.ts';
import { LogSink } from './log-sink.ts';

export type LogLevel = 'debug' | 'info' | 'warn' | 'error';
export type LogFormat = 'json' | 'pretty';

/** Bounds of one line, so that one request cannot fill the log. */
const LIMITS = { textCharsMax: 2_000, itemsMax: 64, depthMax: 4 } as const;

/** A log that can be flushed before exit. */
export interface ProcessLog extends Log {
  /** Waits, `timeoutMs` at most, until the lines have left the process. */
  flush(timeoutMs: number): Promise<void>;
  /** Writes lines of another kind, as they are, to a descriptor that the log may use too. */
  linesTo(fd: number): (line: string) => void;
}

/** Where lines go. */
export interface LogOutput {
  /** Descriptor of an open file that nobody else writes to. */
  readonly fd: number;
  /** Default: pretty on a terminal, else JSON. */
  readonly format?: LogFormat | undefined;
}

/** The log of a process: pino's lines, each to every output, through sinks that never block. */
export function processLog(options: {
  outputs: readonly LogOutput[];
  level: LogLevel;
}): ProcessLog {
  const outputs = options.outputs.map((output) => ({ ...openOutput(output), fd: output.fd }));
  const others: { readonly fd: number; readonly sink: LogSink }[] = [];
  const logger = pino(
    {
      level: options.level,
      base: null,
      timestamp: () => `,"time":"${new Date().toISOString()}"`,
      formatters: { level: (label) => ({ level: label }) },
    },
    {
      write(line: string): void {
        for (const { sink, write } of outputs) sink.write(write(line));
      },
    },
  );
  return {
    ...logOf(logger),
    async flush(timeoutMs) {
      await Promise.all([...outputs, ...others].map(({ sink }) => sink.flush(timeoutMs)));
    },
    linesTo(fd) {
      const used = [...outputs, ...others].find((each) => each.fd === fd);
      const { sink } = used ?? openOutput({ fd, format: 'json' });
      if (used === undefined) others.push({ fd, sink });
      return (line) => sink.write(line);
    },
  };
}

function openOutput({ fd, format = isatty(fd) ? 'pretty' : 'json' }: LogOutput): {
  readonly sink: LogSink;
  readonly write: (line: string) => string;
} {
  const write = format === 'pretty' ? prettyLines(fd) : (line: string) => line;
  const lossLine = (lines: number): string => {
    const time = new Date().toISOString();
    const msg = 'log lines lost: their reader did not keep up';
    return write(`${JSON.stringify({ level: 'warn', time, lines, msg })}\n`);
  };
  return { sink: new LogSink(fd, lossLine), write };
}

function logOf(logger: Logger): Log {
  return {
    debug: (message, fields) => logger.debug(toPlain(fields), message),
    info: (message, fields) => logger.info(toPlain(fields), message),
    warn: (message, fields) => logger.warn(toPlain(fields), message),
    error: (message, fields) => logger.error(toPlain(fields), message),
  };
}

function prettyLines(fd: number): (line: string) => string {
  // Loaded on demand, because a service logs JSON.
  const { prettyFactory }: typeof import('pino-pretty') = createRequire(import.meta.url)(
    'pino-pretty',
  );
  const pretty = prettyFactory({
    colorize: isatty(fd) && process.env['NO_COLOR'] === undefined,
    translateTime: 'SYS:HH:MM:ss.l',
    singleLine: true,
  });
  return (line) => pretty(line);
}

function toPlain(fields: LogFields | undefined): Record<string, unknown> {
  const plain: Record<string, unknown> = {};
  for (const [name, value] of Object.entries(fields ?? {})) plain[name] = plainValue(value, 0);
  return plain;
}

/** Converts `value` for JSON: 64-bit ids and bytes in hexadecimal, errors with their causes. */
export function plainValue(value: unknown, depth: number): unknown {
  switch (typeof value) {
    case 'bigint':
      return value.toString(16);
    case 'string':
      return cut(value);
    case 'function':
    case 'symbol':
      return cut(String(value));
    case 'object':
      return value === null ? null : plainObject(value, depth);
    default:
      return value;
  }
}

function plainObject(value: object, depth: number): unknown {
  if (depth >= LIMITS.depthMax) return '…';
  if (value instanceof Uint8Array) {
    return cut(Buffer.from(value.subarray(0, LIMITS.textCharsMax)).toString('hex'));
  }
  if (value instanceof Error) {
    const code = 'code' in value ? { code: plainValue(value.code, depth + 1) } : {};
    const cause = value.cause === undefined ? {} : { cause: plainValue(value.cause, depth + 1) };
    return { message: cut(value.message), ...code, ...cause, stack: cut(value.stack ?? '') };
  }
  if (Array.isArray(value) || value instanceof Set) {
    return [...value].slice(0, LIMITS.itemsMax).map((item) => plainValue(item, depth + 1));
  }
  const entries = value instanceof Map ? [...value] : Object.entries(value);
  return Object.fromEntries(
    entries
      .slice(0, LIMITS.itemsMax)
      .map(([name, item]) => [String(plainValue(name, depth + 1)), plainValue(item, depth + 1)]),
  );
}

function cut(text: string): string {
  return text.length <= LIMITS.textCharsMax ? text : `${text.slice(0, LIMITS.textCharsMax)}…`;
}
