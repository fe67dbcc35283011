import { parseXml, XmlElement, XmlError } from '@rgrove/parse-xml';
import { nullOn, oneLine } from '../../lib/index.ts';
import { sleep, systemClock } from '../clock.ts';
import { type Bucket, type BucketCall, BucketError, type BucketItem, isListed } from './bucket.ts';
import { type S3Request, type S3Response, sendSigned } from './s3-request.ts';
import { type S3Options, s3PlaceOf } from './s3-settings.ts';

const S3_LIMITS = {
  attemptsMax: 6,
  /** Doubles with each retry, and varies at random. */
  firstPauseMs: 200,
  pauseMsMax: 20_000,
  silenceMs: 20_000,
  pageKeysMax: 1_000,
};

const TRANSIENT_STATUSES = [408, 429, 500, 502, 503, 504];
/** These come with the status 400 or 409. */
const TRANSIENT_CODES = ['RequestTimeout', 'IncompleteBody', 'BadDigest', 'OperationAborted'];

type Send = <T>(name: string, request: S3Request, read: (response: S3Response) => T) => Promise<T>;

/** The objects under `s3://BUCKET/PREFIX`. @throws BucketError for wrong settings. */
export function s3Bucket(
  location: string,
  options: S3Options,
  changedLimits: Partial<typeof S3_LIMITS> = {},
): Bucket {
  const limits = { ...S3_LIMITS, ...changedLimits };
  const { url, prefix, region } = s3PlaceOf(location, options);
  const send = senderOf(location, { ...options, region }, limits);
  const urlOf = (name: string) => `${url}/${(prefix + name).split('/').map(escaped).join('/')}`;
  const ask = (method: 'GET' | 'DELETE', name: string, { signal }: BucketCall = {}) =>
    send(name, { method, url: urlOf(name), signal }, bodyOrNull);
  return {
    async put(name, body, { signal } = {}) {
      await send(name, { method: 'PUT', url: urlOf(name), body, signal }, bodyOf);
    },
    get: (name, call) => ask('GET', name, call),
    delete: async (name, call) => void (await ask('DELETE', name, call)),
    // It reads all pages first, because some stores list by time, as rclone does.
    async *list(folder, call = {}) {
      const { after = '', signal } = call;
      const path = prefix + folder;
      const query = `list-type=2&delimiter=%2F&max-keys=${limits.pageKeysMax}`;
      const sizes = new Map<string, number>();
      const tokens = new Set<string>();
      // Given a whole name, such a store would skip all older objects.
      let start = after.length < 2 ? '' : `&start-after=${escaped(path + after.slice(0, -1))}`;
      for (;;) {
        const pageUrl = `${url}?${query}&prefix=${escaped(path)}${start}`;
        const { items, token } = await send(
          folder,
          { method: 'GET', url: pageUrl, signal },
          pageOf,
        );
        for (const { name: key, bytes } of items) {
          const name = key.slice(path.length);
          if (isListed(name, call)) sizes.set(detached(name), bytes);
        }
        if (token === null) break;
        if (tokens.has(token)) throw new BucketError(`${location}: the store repeats a page`);
        tokens.add(detached(token));
        start = `&continuation-token=${escaped(token)}`;
      }
      for (const name of [...sizes.keys()].sort()) yield { name, bytes: sizes.get(name) ?? 0 };
    },
  };
}

/** A copy, because a slice of a string keeps its whole page in memory. */
function detached(text: string): string {
  return Buffer.from(text).toString();
}

/** Every request may be repeated, because a name always gets the same bytes. */
function senderOf(
  location: string,
  { credentials: given, region }: S3Options & { readonly region: string },
  { attemptsMax, firstPauseMs, pauseMsMax, silenceMs }: typeof S3_LIMITS,
): Send {
  if (given === undefined) {
    const advice = 'set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or name a credentials file';
    throw new BucketError(`${location} needs credentials: ${advice}`);
  }
  return async (name, request, read) => {
    for (let attempt = 1; ; attempt++) {
      let pauseMs = firstPauseMs * 2 ** (attempt - 1) * (0.5 + Math.random());
      try {
        const credentials = typeof given === 'function' ? await given() : given;
        const response = await sendSigned(request, { credentials, region, silenceMs });
        pauseMs = Math.max(pauseMs, 1_000 * Number(response.headers['retry-after']) || 0);
        return read(response);
      } catch (cause) {
        request.signal?.throwIfAborted();
        if (!(cause instanceof BucketError)) throw cause;
        const { isTransient, message } = cause;
        if (!isTransient || attempt === attemptsMax) {
          const what = `${request.method} ${location.replace(/\/+$/, '')}/${name}`;
          throw new BucketError(`${what}: ${message}`, { cause, isTransient });
        }
      }
      await sleep(systemClock, Math.min(pauseMs, pauseMsMax), request.signal);
    }
  };
}

/** A missing bucket has the status 404 too, and must not look like a missing object. */
function bodyOrNull(response: S3Response): Buffer | null {
  const isMissing =
    response.status === 404 && textOf(rootOf(response.body), 'Code') === 'NoSuchKey';
  return isMissing ? null : bodyOf(response);
}

function bodyOf({ status, headers, body }: S3Response): Buffer {
  if (status === 200 || status === 204) return body;
  const root = rootOf(body);
  const code = textOf(root, 'Code');
  const region = headers['x-amz-bucket-region'] ?? textOf(root, 'Region');
  const hint = region !== '' && status <= 400 ? `(the bucket's region is ${region})` : '';
  const words = [`HTTP ${status}`, code && `${code}:`, textOf(root, 'Message'), hint];
  const isTransient = TRANSIENT_STATUSES.includes(status) || TRANSIENT_CODES.includes(code);
  throw new BucketError(oneLine(words.filter(Boolean).join(' ').slice(0, 500)), { isTransient });
}

/** Only `IsTruncated` tells whether more follows, because any page may be short or empty. */
function pageOf(response: S3Response): { items: BucketItem[]; token: string | null } {
  const root = rootOf(bodyOf(response));
  const hasMore = textOf(root, 'IsTruncated') === 'true';
  const token = hasMore ? textOf(root, 'NextContinuationToken') : null;
  if (root?.name !== 'ListBucketResult' || token === '') {
    const said = 'the answer is not a list of S3 (ListObjectsV2): check the endpoint';
    throw new BucketError(said, { isTransient: true });
  }
  const items = [...all(root, 'Contents'), ...all(root, 'CommonPrefixes')].map((item) => ({
    name: textOf(item, 'Key') || textOf(item, 'Prefix'),
    bytes: Number(textOf(item, 'Size')),
  }));
  return { items, token };
}

function rootOf(body: Buffer): XmlElement | null {
  return nullOn(XmlError, () => parseXml(body.toString()).root);
}

function all(parent: XmlElement | null, name: string): XmlElement[] {
  const elements = parent?.children.filter((child) => child instanceof XmlElement) ?? [];
  return elements.filter((element) => element.name === name);
}

function textOf(parent: XmlElement | null, name: string): string {
  return all(parent, name)[0]?.text ?? '';
}

/** As the signature spells it (RFC 3986). */
function escaped(text: string): string {
  const percent = (sign: string) => `%${sign.charCodeAt(0).toString(16).toUpperCase()}`;
  return encodeURIComponent(text).replace(/[!'()*]/g, percent);
}
