import { StoreError } from './error.ts';

export type LmdbPackage = typeof import('lmdb');

/** The oldest glibc on which the binary of the `lmdb` package loads. */
export const GLIBC_MIN = '2.34';

/**
 * Loads the `lmdb` package at its first use, so that everything else also runs on an older glibc.
 * @throws StoreError if glibc is too old; else the loader's error.
 */
export async function loadLmdb(): Promise<LmdbPackage> {
  try {
    return await import('lmdb');
  } catch (cause) {
    if (!/GLIBC_[\d.]+' not found/.test(String(cause))) throw cause;
    throw new StoreError(
      'IO',
      `a member needs glibc ${GLIBC_MIN} or later, and this system has an older one: run it on ` +
        'Debian 12, Ubuntu 22.04, RHEL 9 or later, or in a container of one; clients work here',
      { cause },
    );
  }
}
