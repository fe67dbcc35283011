import { createReadStream } from 'node:fs';
import { buffer } from 'node:stream/consumers';
import type { S3Credentials } from '../../backup/index.ts';
import { EXIT, oneLine, orExit, usageError } from '../exit.ts';
import { decodeText } from '../serve/config-file.ts';

/* Files with secrets. Messages name lines, and never quote them. */

const FILE_BYTES_MAX = 1024 * 1024;

/** The lines with content, and their place for messages. */
async function linesOf(path: string): Promise<{ text: string; place: string }[]> {
  const whole = await orExit(EXIT.usage, `${oneLine(path)}: `, async () => {
    const bytes = await buffer(createReadStream(path, { end: FILE_BYTES_MAX }));
    if (bytes.length > FILE_BYTES_MAX) throw new Error(`has more than ${FILE_BYTES_MAX} bytes`);
    return decodeText(bytes);
  });
  return whole
    .split(/\r\n?|\n/)
    .map((line, at) => ({ text: line.trim(), place: `${oneLine(path)}, line ${at + 1}` }))
    .filter(({ text }) => !/^([#;]|$)/.test(text));
}

/** A value without its quotes, and without a comment after it. */
function bare(text: string): string {
  return /^(["'])(.*?)\1\s*([#;].*)?$/.exec(text)?.[2] ?? text.replace(/\s+[#;].*/, '');
}

const KEY_FORMS = {
  recipient: [/^age1[a-z\d]+$/, 'a public key (age1…); age-keygen -y prints it'],
  identity: [/^AGE-SECRET-KEY-[A-Z\d-]+$/, 'a secret key (AGE-SECRET-KEY-…) without a passphrase'],
} as const;

/** The keys of `age` in some files, one on each line. @throws CliError */
export async function readKeys(
  paths: readonly string[],
  kind: keyof typeof KEY_FORMS,
): Promise<string[]> {
  const [form, wanted] = KEY_FORMS[kind];
  const keys: string[] = [];
  for (const path of paths) {
    const lines = await linesOf(path);
    if (lines.length === 0) throw usageError(`${oneLine(path)}: holds no key`);
    for (const { text, place } of lines) {
      const key = bare(text.replace(/^Public key:\s*/, ''));
      if (!form.test(key)) throw usageError(`${place}: is not ${wanted}`);
      keys.push(key);
    }
  }
  return keys;
}

const NAMES = ['aws_access_key_id', 'aws_secret_access_key', 'aws_session_token'];

/** Reads a profile of AWS's credentials file, or the same names as variables. @throws CliError */
export async function readCredentials(path: string, profile: string): Promise<S3Credentials> {
  const values = new Map<string, string>();
  let section = profile;
  for (const { text, place } of await linesOf(path)) {
    const heading = /^\[\s*(?:profile\s+)?(.*?)\s*\]$/.exec(bare(text))?.[1];
    section = heading ?? section;
    if (heading !== undefined || section !== profile) continue;
    const [, given, rest = ''] = /^(?:export\s+)?([\w.-]+)\s*[=:]\s*(.*)$/.exec(text) ?? [];
    if (given === undefined) throw usageError(`${place}: is not like aws_access_key_id = VALUE`);
    const [name, value] = [given.toLowerCase(), bare(rest)];
    if (!NAMES.includes(name)) continue;
    if (/[^ -~]/.test(value)) throw usageError(`${place}: has a special character; type it again`);
    if ((values.get(name) ?? value) !== value) throw usageError(`${place}: sets ${name} again`);
    values.set(name, value);
  }
  const [accessKeyId, secretAccessKey, sessionToken] = NAMES.map((name) => values.get(name));
  if (accessKeyId && secretAccessKey) return { accessKeyId, secretAccessKey, sessionToken };
  const said = `has no ${NAMES[accessKeyId ? 1 : 0]} in the profile '${oneLine(profile)}'`;
  throw usageError(`${oneLine(path)}: ${said}; AWS_PROFILE chooses another`);
}
