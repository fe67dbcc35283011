import { createRequire } from 'node:module';
import { codeOf } from '../../lib/index.ts';
import { BucketError } from './bucket.ts';

/** AWS's table of partitions has moved between these dependencies of its credential providers. */
const TABLES = ['@aws-sdk/core/client', '@aws-sdk/util-endpoints'];

/** The host of one of Amazon's services. @throws BucketError if the region's domain is unknown. */
export function amazonHost(service: string, region: string): string {
  return `${service}.${region}.${domainByAws(region) ?? publicDomain(region)}`;
}

/** Null if AWS's optional packages are not installed. */
function domainByAws(region: string): string | null {
  // A bundle in CommonJS may have no URL to resolve packages from.
  if (import.meta.url === undefined) return null;
  for (const table of TABLES) {
    try {
      const providers = createRequire(import.meta.url).resolve('@aws-sdk/credential-providers');
      const { partition } = createRequire(providers)(table);
      if (partition !== undefined) return partition(region).dnsSuffix;
    } catch (error) {
      if (codeOf(error) !== 'MODULE_NOT_FOUND') throw error;
    }
  }
  return null;
}

function publicDomain(region: string): string {
  if (region.includes('-iso')) {
    throw new BucketError(`the domain of ${region} is unknown: set AWS_ENDPOINT_URL_S3`);
  }
  if (region.startsWith('eusc-')) return 'amazonaws.eu';
  return region.startsWith('cn-') ? 'amazonaws.com.cn' : 'amazonaws.com';
}
