import { createRequire } from 'node:module';
import { isBundled, KEEP_EXTERNAL, useForLongChecksums } from '../io/index.ts';
import { StoreError } from './error.ts';

export type LmdbPackage = typeof import('lmdb');

/** The oldest glibc on which the binary of the `lmdb` package loads. */
export const GLIBC_MIN = '2.34';

/**
 * Loads the `lmdb` package at its first use, so that everything else also runs on an older glibc.
 * @throws StoreError if glibc is too old, or a bundle lacks the binary; else the loader's error.
 */
export async function loadLmdb(): Promise<LmdbPackage> {
  try {
    useNativeChecksum();
    return await import('lmdb');
  } catch (cause) {
    if (!/GLIBC_[\d.]+' not found/.test(String(cause))) {
      if (!isBundled()) throw cause;
      const said = "a member on disk needs LMDB's binary, which this bundle cannot load";
      throw new StoreError('IO', `${said}: ${KEEP_EXTERNAL}`, { cause });
    }
    throw new StoreError(
      'IO',
      `a member needs glibc ${GLIBC_MIN} or later, and this system has an older one: run it on ` +
        'Debian 12, Ubuntu 22.04, RHEL 9 or later, or in a container of one; clients work here',
      { cause },
    );
  }
}

/** An application's bundler would follow `import()`, and fail at the package's binary. */
function useNativeChecksum(): void {
  try {
    useForLongChecksums(createRequire(import.meta.url)('@node-rs/crc32').crc32);
  } catch {
    // Without the binary, zlib computes the same.
  }
}
