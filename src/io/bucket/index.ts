/**
 * Named objects that never change: in a directory, in an S3-compatible store, or in memory. This is
 * an entry of its own, so that members and clerks load none of its packages.
 */
export { type Bucket, BucketError, type ListCall } from './bucket.ts';
export { directoryBucket } from './directory.ts';
export { memoryBucket } from './memory.ts';
export { s3Bucket } from './s3.ts';
export { type S3Credentials, type S3Options, s3OptionsOf } from './s3-settings.ts';
