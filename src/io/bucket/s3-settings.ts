import { oneLine, withoutLogin } from '../../lib/index.ts';
import { BucketError } from './bucket.ts';

export interface S3Credentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string | undefined;
}

export interface S3Options {
  /** The URL of a store other than Amazon's. */
  readonly endpoint?: string | undefined;
  /** Needed for Amazon. Default with an endpoint: `us-east-1`. */
  readonly region?: string | undefined;
  /** A function is called for each request, so it can renew them. */
  readonly credentials?: S3Credentials | (() => Promise<S3Credentials>) | undefined;
}

/** The options that the usual `AWS_…` variables give. */
export function s3OptionsOf(environment: Readonly<Record<string, string | undefined>>): S3Options {
  // A secret that was made with `echo` ends with a newline.
  const get = (name: string) => environment[`AWS_${name}`]?.trim() || undefined;
  const [accessKeyId, secretAccessKey] = [get('ACCESS_KEY_ID'), get('SECRET_ACCESS_KEY')];
  const sessionToken = get('SESSION_TOKEN');
  const hasKey = accessKeyId !== undefined && secretAccessKey !== undefined;
  return {
    endpoint: get('ENDPOINT_URL_S3') ?? get('ENDPOINT_URL'),
    region: get('REGION') ?? get('DEFAULT_REGION'),
    credentials: hasKey ? { accessKeyId, secretAccessKey, sessionToken } : undefined,
  };
}

export interface S3Place {
  /** The bucket's URL, without a slash at its end. */
  readonly url: string;
  /** Empty, or ends with a slash. */
  readonly prefix: string;
  readonly region: string;
}

/** S3 takes keys of 1,024 bytes. The rest is for the names of objects. */
const PREFIX_BYTES_MAX = 768;

/** Finds the place of `s3://BUCKET/PREFIX`. @throws BucketError */
export function s3PlaceOf(location: string, { endpoint, region }: S3Options): S3Place {
  const [bucket = '', ...rest] = location.slice('s3://'.length).split('/');
  const folders = rest.filter((folder) => folder !== '');
  const prefix = folders.map((folder) => `${folder}/`).join('');
  const isOdd = folders.some((folder) => /^\.\.?$|[?\p{Cc}\p{Cs}]/u.test(folder));
  if (!/^\w[\w.-]*$/.test(bucket) || isOdd) {
    throw new BucketError(`'${oneLine(withoutLogin(location))}' is not like s3://BUCKET/FOLDER`);
  }
  if (Buffer.byteLength(prefix) > PREFIX_BYTES_MAX) {
    throw new BucketError(`the folder in the bucket has more than ${PREFIX_BYTES_MAX} bytes`);
  }
  if (region !== undefined && !/^[\w-]+$/.test(region)) {
    throw new BucketError(`'${oneLine(region)}' is not a region such as eu-west-1`);
  }
  if (endpoint !== undefined) {
    return { url: `${checked(endpoint)}/${bucket}`, prefix, region: region ?? 'us-east-1' };
  }
  if (region === undefined) {
    throw new BucketError('set AWS_REGION for Amazon S3, or AWS_ENDPOINT_URL for another store');
  }
  const host = `s3.${region}.amazonaws.com${region.startsWith('cn-') ? '.cn' : ''}`;
  // Amazon's certificate covers only one label before the host.
  const isLabel = /^[a-z\d-]+$/.test(bucket);
  return { url: `https://${isLabel ? `${bucket}.${host}` : `${host}/${bucket}`}`, prefix, region };
}

function checked(endpoint: string): string {
  if (/^https?:\/\/[^@?#]+$/i.test(endpoint) && URL.canParse(endpoint)) {
    return endpoint.replace(/\/+$/, '');
  }
  const shown = oneLine(withoutLogin(endpoint));
  throw new BucketError(`the S3 endpoint '${shown}' is not like https://HOST or http://HOST:PORT`);
}
