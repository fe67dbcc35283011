import { createRequire } from 'node:module';

/** The part of `bcryptjs` that is used here. Hashes are bcrypt's texts. */
interface Bcrypt {
  hash(password: string, cost: number): Promise<string>;
  hashSync(password: string, cost: number): string;
  compare(password: string, hash: string): Promise<boolean>;
  compareSync(password: string, hash: string): boolean;
}

/** Loaded on demand, because most members never see a password. */
export function loadBcrypt(): Bcrypt {
  return createRequire(import.meta.url)('bcryptjs');
}

/** A hash takes 2^cost rounds: some 50 ms with the default, which is etcd's too. */
export const PASSWORD_COST = { min: 4, default: 10, max: 31 } as const;

const COST = /^\$2[aby]\$\d\d\$/;
/** An arbitrary salt and hash. */
const DECOY = 'NoPasswordHasThisHash.uT3pRkWc0aVtq8sXyZ1fGhJ4mB6nL7d';

/** A hash that takes as long to check as `like`, which is a bcrypt hash or empty. */
export function decoyHash(like: string): string {
  const [cost = `$2a$${PASSWORD_COST.default}$`] = COST.exec(like) ?? [];
  return cost + DECOY;
}
