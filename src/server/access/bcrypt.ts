import { createRequire } from 'node:module';
import { PASSWORD_COST } from '../base/password-cost.ts';

/** Hashes and checks passwords on the calling thread. Hashes are bcrypt's texts. */
export interface SyncBcrypt {
  hashSync(password: string, cost: number): string;
  compareSync(password: string, hash: string): boolean;
}

/** The part of `bcryptjs` that is used here. */
interface Bcrypt extends SyncBcrypt {
  hash(password: string, cost: number): Promise<string>;
  compare(password: string, hash: string): Promise<boolean>;
}

/** Bcrypt ignores the rest of a password. */
const PASSWORD_BYTES_READ = 72;
const COST = /^\$2[aby]\$(\d\d)\$/;
/** An arbitrary salt and hash. Their unused bits are zero, so no library refuses them early. */
const DECOY = 'NoPasswordHasThisHash.uT3pRkWc0aVtq8sXyZ1fGhJ4mB6nL7e';

/** Loaded on demand, because most members never see a password. */
export function loadBcrypt(): Bcrypt {
  return createRequire(import.meta.url)('bcryptjs');
}

/** For the main thread. An application's bundler follows `import()`, but not `createRequire`. */
export async function importBcrypt(): Promise<Bcrypt> {
  return await import('bcryptjs');
}

/** Null if the optional package is missing, or has no binary for this platform. */
export function loadNativeBcrypt(): SyncBcrypt | null {
  try {
    return createRequire(import.meta.url)('bcrypt');
  } catch {
    return null;
  }
}

/** Uses native code where it can. The results are always those of `bcryptjs`. */
export function fastestBcrypt(): SyncBcrypt {
  const native = loadNativeBcrypt();
  if (native === null) return loadBcrypt();
  return {
    hashSync: (password, cost) =>
      suitsNative(password, cost)
        ? native.hashSync(password, cost)
        : loadBcrypt().hashSync(password, cost),
    compareSync: (password, hash) =>
      suitsNative(password, costOf(hash))
        ? native.compareSync(password, asVersionB(hash))
        : loadBcrypt().compareSync(password, hash),
  };
}

/**
 * A thread cannot be terminated inside native code, so long work would delay the process's exit.
 * The two libraries also encode a lone surrogate differently.
 */
function suitsNative(password: string, cost: number): boolean {
  return cost <= PASSWORD_COST.quickMax && !/\p{Surrogate}/u.test(password);
}

/** The three versions mean the same in `bcryptjs` and etcd. The native library refuses `$2y`. */
function asVersionB(hash: string): string {
  return hash.replace(/^\$2[ay]/, '$$2b');
}

/** The cost that a hash names; the default for other text. */
export function costOf(hash: string): number {
  return Number(COST.exec(hash)?.[1] ?? PASSWORD_COST.default);
}

/** A short prefix of the password that has the same hash. */
export function significantPart(password: string): string {
  // A character has at least one byte. One more keeps a surrogate pair at the border whole.
  return password.slice(0, PASSWORD_BYTES_READ + 1);
}

/**
 * A hash of this cost that matches no password. Anybody can make a member check it, so a cost that
 * is invalid or slow becomes the default.
 */
export function decoyHash(cost: number): string {
  const isQuick = cost >= PASSWORD_COST.min && cost <= PASSWORD_COST.quickMax;
  return `$2a$${String(isQuick ? cost : PASSWORD_COST.default).padStart(2, '0')}$${DECOY}`;
}
