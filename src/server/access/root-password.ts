import { randomInt } from 'node:crypto';
import { PASSWORD_COST } from '../base/limits.ts';
import { loadBcrypt } from './bcrypt.ts';

/** Letters and digits that nobody mixes up; no shell and no URL treats them in a special way. */
const ALPHABET = 'abcdefghijkmnpqrstuvwxyzABCDEFGHJKLMNPQRSTUVWXYZ23456789';
/** Some 139 bits. */
const LENGTH = 24;

/** A password for a first user, and its bcrypt hash. */
export async function newRootPassword(): Promise<{
  readonly password: string;
  readonly hash: string;
}> {
  const letters = Array.from({ length: LENGTH }, () => ALPHABET[randomInt(ALPHABET.length)]);
  const password = letters.join('');
  return { password, hash: await loadBcrypt().hash(password, PASSWORD_COST.default) };
}
