import type { InitialMember } from '../server/index.ts';
import { parseDurationMs } from './duration.ts';

/*
 * How the texts of flags, variables and configuration files become values. Each throws an Error
 * that says what is wrong with the text, in quotes, and what is right.
 */

export function parseDirectory(text: string): string {
  if (text.includes('\0')) throw new Error('holds a zero byte; name a directory');
  return text;
}

export function parseFile(text: string): string {
  if (text.includes('\0')) throw new Error('holds a zero byte; name a file');
  return text;
}

export function parseDomain(text: string): string {
  if (/^[\w-]+(\.[\w-]+)*\.?$/.test(text)) return text;
  throw new Error(`'${text}' is not a DNS name; write it as example.org`);
}

/** As Go's flags read it. */
export function parseBoolean(text: string): boolean {
  if (/^(1|t|true)$/i.test(text)) return true;
  if (/^(0|f|false)$/i.test(text)) return false;
  throw new Error(`'${text}' is not true or false`);
}

/** `a, b,`: extra spaces, line breaks and commas are ignored. */
export function parseList(text: string): string[] {
  const items = text.split(',').map((item) => item.trim());
  const given = items.filter((item) => item !== '');
  if (given.length === 0) throw new Error(`'${text}' names nothing`);
  return given;
}

/** `a=URL,b=URL`; a name that stands more than once has several URLs. */
export function parseMembers(text: string): InitialMember[] {
  const members = new Map<string, string[]>();
  for (const [name, url] of parsePairs(text))
    members.set(name, [...(members.get(name) ?? []), url]);
  return [...members].map(([name, peerUrls]) => ({ name, peerUrls }));
}

export function parseDials(text: string): Record<string, string> {
  return Object.fromEntries(parsePairs(text));
}

function parsePairs(text: string): [name: string, url: string][] {
  return parseList(text).map((item) => {
    const at = item.indexOf('=');
    if (at < 1) throw new Error(`'${item}' is not NAME=URL; write name=http://HOST:PORT,...`);
    return [item.slice(0, at).trim(), item.slice(at + 1).trim()];
  });
}

export function milliseconds(range: { min: number; max: number }): (text: string) => number {
  return (text) => {
    const value = wholeNumber(text);
    if (value >= range.min && value <= range.max) return value;
    throw new Error(
      `'${text}' is not a whole number of milliseconds from ${range.min} to ${range.max}`,
    );
  };
}

/** A whole number; the word for what is counted is in the flag's help. */
export function count(text: string): number {
  const value = wholeNumber(text);
  if (!Number.isNaN(value)) return value;
  throw new Error(`'${text}' is not a whole number from 0`);
}

/** The same, and at least 1. */
export function countFromOne(text: string): number {
  const value = wholeNumber(text);
  if (value >= 1) return value;
  throw new Error(`'${text}' is not a whole number from 1`);
}

/** Bytes of a quota; a negative number means none, as 0 does. */
export function quota(text: string): number {
  return /^-\d{1,18}$/.test(text) ? 0 : count(text);
}

/** Decimal, or hexadecimal as Go's flags take it; else NaN. */
function wholeNumber(text: string): number {
  return /^(?:\d{1,15}|0x[0-9a-f]{1,13})$/i.test(text) ? Number(text) : Number.NaN;
}

export function parseDuration(text: string): number {
  const value = parseDurationMs(text);
  if (value === null) throw new Error(`'${text}' is not a duration such as 500ms, 5s or 1m`);
  return value;
}

/** The same, and 0 for none. */
export function parseInterval(text: string): number {
  return /^0[a-z]*$/.test(text) ? 0 : parseDuration(text);
}

export function oneOf<T extends string>(...words: T[]): (text: string) => T {
  return (text) => {
    const word = words.find((candidate) => candidate === text);
    if (word === undefined) throw new Error(`'${text}' is not one of ${words.join(', ')}`);
    return word;
  };
}
