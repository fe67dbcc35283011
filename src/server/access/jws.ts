import {
  constants,
  createHmac,
  type KeyObject,
  type SignKeyObjectInput,
  sign,
  timingSafeEqual,
  verify,
} from 'node:crypto';
import { promisify } from 'node:util';

/*
 * Signed tokens (RFC 7515, compact form). The configuration fixes the signing method, so a token's
 * header cannot choose how it is verified.
 */

/** `--auth-token … sign-method`. */
export const SIGN_METHODS = [
  ...(['RS256', 'RS384', 'RS512', 'PS256', 'PS384', 'PS512'] as const),
  ...(['ES256', 'ES384', 'ES512', 'HS256', 'HS384', 'HS512', 'EdDSA'] as const),
] as const;
export type SignMethod = (typeof SIGN_METHODS)[number];

/** Keys that fit the method. */
export interface JwsKeys {
  readonly method: SignMethod;
  /** Null: tokens are only checked. */
  readonly privateKey: KeyObject | null;
  /** The same secret with HS. */
  readonly publicKey: KeyObject;
}

export type Claims = Readonly<Record<string, unknown>>;

const signOnThread = promisify<string | null, Uint8Array, SignKeyObjectInput, Buffer>(sign);

/** Signs a token with these claims. @throws Error for keys that do not fit the method. */
export async function signJws(
  { method, privateKey }: JwsKeys & { readonly privateKey: KeyObject },
  claims: object,
): Promise<string> {
  const signed = `${encoded({ alg: method, typ: 'JWT' })}.${encoded(claims)}`;
  const signature = method.startsWith('HS')
    ? hmacOf(method, privateKey, signed)
    : await signOnThread(digestOf(method), Buffer.from(signed), {
        ...schemeOf(method, constants.RSA_PSS_SALTLEN_DIGEST),
        key: privateKey,
      });
  return `${signed}.${signature.toString('base64url')}`;
}

const COMPACT = /^([\w-]+)\.([\w-]+)\.([\w-]+)$/;

/** The claims of the token; null if it was not signed with this key and method. */
export function readJws({ method, publicKey }: JwsKeys, token: string): Claims | null {
  const [, head, body, tail] = COMPACT.exec(token) ?? [];
  if (head === undefined || body === undefined || tail === undefined) return null;
  const header = decoded(head);
  // A header with `crit` requires extensions that this reader does not support.
  if (header?.['alg'] !== method || 'crit' in header) return null;
  const signed = `${head}.${body}`;
  const signature = Buffer.from(tail, 'base64url');
  if (method.startsWith('HS')) {
    const right = hmacOf(method, publicKey, signed);
    const isRight = right.length === signature.length && timingSafeEqual(right, signature);
    return isRight ? decoded(body) : null;
  }
  // Some versions of etcd sign PS with the longest salt there is.
  const key = { ...schemeOf(method, constants.RSA_PSS_SALTLEN_AUTO), key: publicKey };
  return verify(digestOf(method), Buffer.from(signed), key, signature) ? decoded(body) : null;
}

function hmacOf(method: SignMethod, secret: KeyObject, signed: string): Buffer {
  return createHmac(`sha${method.slice(2)}`, secret)
    .update(signed)
    .digest();
}

/** Null for Ed25519, which has a built-in digest. */
function digestOf(method: SignMethod): string | null {
  return method === 'EdDSA' ? null : `sha${method.slice(2)}`;
}

function schemeOf(method: SignMethod, saltLength: number): Omit<SignKeyObjectInput, 'key'> {
  if (method.startsWith('PS')) return { padding: constants.RSA_PKCS1_PSS_PADDING, saltLength };
  return method.startsWith('ES') ? { dsaEncoding: 'ieee-p1363' } : {};
}

function encoded(part: object): string {
  return Buffer.from(JSON.stringify(part)).toString('base64url');
}

/** Null for anything but an object. */
function decoded(part: string): Claims | null {
  try {
    const value: unknown = JSON.parse(Buffer.from(part, 'base64url').toString());
    const isObject = typeof value === 'object' && value !== null && !Array.isArray(value);
    return isObject ? (value as Claims) : null;
  } catch (cause) {
    if (cause instanceof SyntaxError) return null;
    throw cause;
  }
}
