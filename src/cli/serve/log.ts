import { isatty } from 'node:tty';
import { pino } from 'pino';
import { adaptedLog, type Log } from '../../io/index.ts';
import { LogSink } from './log-sink.ts';

export type LogLevel = 'debug' | 'info' | 'warn' | 'error';
export type LogFormat = 'json' | 'pretty';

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
export async function processLog(options: {
  outputs: readonly LogOutput[];
  level: LogLevel;
}): Promise<ProcessLog> {
  const outputs = await Promise.all(options.outputs.map(openOutput));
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
    ...adaptedLog(logger),
    async flush(timeoutMs) {
      await Promise.all([...outputs, ...others].map(({ sink }) => sink.flush(timeoutMs)));
    },
    linesTo(fd) {
      const used = [...outputs, ...others].find((each) => each.fd === fd);
      const sink = used?.sink ?? new LogSink(fd, lossLine);
      if (used === undefined) others.push({ fd, sink });
      return (line) => sink.write(line);
    },
  };
}

async function openOutput({ fd, format = isatty(fd) ? 'pretty' : 'json' }: LogOutput): Promise<{
  readonly fd: number;
  readonly sink: LogSink;
  readonly write: (line: string) => string;
}> {
  const write = format === 'pretty' ? await prettyLines(fd) : (line: string) => line;
  return { fd, sink: new LogSink(fd, (lines) => write(lossLine(lines))), write };
}

function lossLine(lines: number): string {
  const time = new Date().toISOString();
  const msg = 'log lines lost: their reader did not keep up';
  return `${JSON.stringify({ level: 'warn', time, lines, msg })}\n`;
}

async function prettyLines(fd: number): Promise<(line: string) => string> {
  // Loaded on demand, because a service logs JSON.
  const { prettyFactory } = await import('pino-pretty');
  const pretty = prettyFactory({
    colorize: isatty(fd) && process.env['NO_COLOR'] === undefined,
    translateTime: 'SYS:HH:MM:ss.l',
    singleLine: true,
  });
  return (line) => pretty(line);
}
