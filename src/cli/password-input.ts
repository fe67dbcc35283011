import { open, stat } from 'node:fs/promises';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline/promises';
import { type Readable, Writable } from 'node:stream';
import { missingSecretFileProblemOf } from '../io/index.ts';
import { CliError, EXIT, oneLine, reasonOf, usageError } from './exit.ts';
import type { Host } from './host.ts';

/** Passwords have at most 72 bytes, so a file above this size is the wrong file. */
const FILE_BYTES_MAX = 4_096;

/** The source of a password: a file, or with `-` the first line of standard input. */
export interface PasswordFile {
  readonly path: string;
  /** The flag or variable that names it. */
  readonly source: string;
}

/** @throws CliError that names the file only if it exists, and does not show what is in it. */
export async function readPasswordFile(file: PasswordFile, host: Host): Promise<string> {
  const { path, source } = file;
  if (path === '-') {
    if (isTerminal(host.stdin)) return await askPassword('Password: ', host);
    return textOf(await firstLine(host), { path: 'standard input', source });
  }
  return await passwordIn(file);
}

/** The same for a file alone. @throws CliError */
export async function passwordIn(file: PasswordFile): Promise<string> {
  try {
    return textOf(await readStart(expanded(file.path)), file);
  } catch (cause) {
    if (cause instanceof CliError) throw cause;
    const missing = missingSecretFileProblemOf(cause);
    if (missing !== null) throw usageError(`${file.source}: ${missing}`);
    throw new CliError(EXIT.usage, `${file.source}: ${oneLine(reasonOf(cause))}`, { cause });
  }
}

export function isTerminal(stdin: Readable): boolean {
  return 'isTTY' in stdin && stdin.isTTY === true;
}

/** A regular file can be read again, unlike a pipe. */
export async function isRegular({ path }: PasswordFile): Promise<boolean> {
  return path !== '-' && (await stat(expanded(path))).isFile();
}

/** Asks on the terminal; nothing of the answer is shown. */
export async function askPassword(question: string, { stdin, signal }: Host): Promise<string> {
  const silent = new Writable({ write: (_bytes, _encoding, done) => done() });
  const reader = createInterface({ input: stdin, output: silent, terminal: true });
  process.stderr.write(question);
  try {
    return await reader.question('', { signal });
  } catch (cause) {
    // Ctrl-C, or the end of the input.
    if (!(cause instanceof Error && cause.name === 'AbortError')) throw cause;
    throw new CliError(EXIT.interrupted, 'no password was given; nothing was sent', { cause });
  } finally {
    reader.close();
    process.stderr.write('\n');
  }
}

/** Shells leave the `~` of `--password-file=~/secret` as it is. */
function expanded(path: string): string {
  return path.startsWith('~/') ? join(homedir(), path.slice(2)) : path;
}

/** At most one byte more than a password file may have. Pipes work, too. */
async function readStart(path: string): Promise<Uint8Array> {
  const file = await open(path);
  try {
    const buffer = Buffer.alloc(FILE_BYTES_MAX + 1);
    let length = 0;
    while (length < buffer.length) {
      const { bytesRead } = await file.read(buffer, length, buffer.length - length, null);
      if (bytesRead === 0) break;
      length += bytesRead;
    }
    return buffer.subarray(0, length);
  } finally {
    await file.close();
  }
}

const LINE_FEED = 10;

/** The rest stays for the command itself: a value, for instance. */
async function firstLine({ stdin, signal }: Host): Promise<Uint8Array> {
  const parts: Buffer[] = [];
  let length = 0;
  while (length <= FILE_BYTES_MAX) {
    const part: unknown = stdin.read();
    if (part === null) {
      if (stdin.readableEnded || stdin.destroyed) break;
      await nextPart(stdin, signal);
      continue;
    }
    const chunk = Buffer.from(part as Uint8Array);
    const end = chunk.indexOf(LINE_FEED);
    if (end === -1) {
      parts.push(chunk);
      length += chunk.length;
      continue;
    }
    parts.push(chunk.subarray(0, end + 1));
    if (end + 1 < chunk.length) stdin.unshift(chunk.subarray(end + 1));
    break;
  }
  return Buffer.concat(parts);
}

function nextPart(stdin: Readable, signal: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    const events = ['readable', 'end', 'close'] as const;
    const stop = (): void => {
      for (const event of events) stdin.off(event, finish);
      stdin.off('error', fail);
      signal.removeEventListener('abort', interrupt);
    };
    const finish = (): void => {
      stop();
      resolve();
    };
    const fail = (error: Error): void => {
      stop();
      reject(error);
    };
    const interrupt = (): void => fail(new CliError(EXIT.interrupted, 'interrupted'));
    for (const event of events) stdin.on(event, finish);
    stdin.on('error', fail);
    signal.addEventListener('abort', interrupt);
    if (signal.aborted) interrupt();
  });
}

/** Without the line feeds that editors and `echo` put at the end, and without a BOM. */
function textOf(bytes: Uint8Array, { path, source }: PasswordFile): string {
  const where = `${source}: ${oneLine(path)}`;
  if (bytes.length > FILE_BYTES_MAX) {
    throw usageError(`${where} has more than ${FILE_BYTES_MAX} bytes: too long for a password`);
  }
  let text: string;
  try {
    text = new TextDecoder('utf-8', { fatal: true }).decode(bytes);
  } catch (cause) {
    throw new CliError(EXIT.usage, `${where} is not UTF-8 text`, { cause });
  }
  const password = text.replace(/[\r\n]+$/, '');
  if (password === '') throw usageError(`${where} is empty: a password is needed`);
  return password;
}
