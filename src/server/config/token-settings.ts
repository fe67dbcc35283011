import { createPublicKey, type KeyObject } from 'node:crypto';
import { ConfigError } from '../../member/index.ts';
import { PASSWORD_COST } from '../base/password-cost.ts';
import { type JwtKeys, SIGN_METHODS, type SignMethod } from '../jwt/jwt.ts';
import { allowsMethod } from '../jwt/jwt-pss.ts';
import { readPrivateKey, readPublicKey, readSecret } from '../jwt/key-files.ts';
import { withDefaults } from '../settings/derived.ts';
import type { JwtOptions, ServerOptions } from '../settings/options.ts';

/** How tokens are signed and checked. */
export interface JwtSettings extends JwtKeys {
  /** Lifetime of a new token. Use does not extend it. */
  readonly ttlMs: number;
}

/** The tokens that a login gives out. */
export interface TokenSettings {
  /** Idle life of a simple token, milliseconds. */
  readonly ttlMs: number;
  /** Null: tokens are simple. */
  readonly jwt: JwtSettings | null;
}

/** How users log in at a member. */
export interface AccessConfig {
  /** Cost of new password hashes: 2^cost rounds. */
  readonly passwordCost: number;
  readonly tokens: TokenSettings;
}

const JWT_TTL_MS = 5 * 60_000;
/** RFC 7518, sections 3.3 and 3.5; section 3.2 about secrets. */
const RSA_BITS_MIN = 2_048;

/**
 * Reads the files with keys.
 * @throws ConfigError with one line: which option, what is wrong, what to do.
 */
export function resolveAccess(options: ServerOptions): AccessConfig {
  const { bcryptCost: passwordCost, authTokenTtlMs: ttlMs, authToken } = withDefaults(options);
  return { passwordCost, tokens: { ttlMs, jwt: authToken === 'simple' ? null : jwtOf(authToken) } };
}

/** One warning for each valid but weak setting. */
export function accessWarnings({ passwordCost, tokens: { jwt } }: AccessConfig): string[] {
  const keyWarnings = jwt === null ? [] : [...secretWarnings(jwt), ...restrictionWarnings(jwt)];
  return [...costWarnings(passwordCost), ...keyWarnings];
}

function costWarnings(cost: number): string[] {
  const { feasibleMax } = PASSWORD_COST;
  if (cost <= feasibleMax) return [];
  const advice = `no password can be set here: use ${feasibleMax} or less`;
  return [`--bcrypt-cost: ${cost} takes too long, so ${advice}`];
}

function restrictionWarnings(jwt: JwtKeys): string[] {
  if (allowsMethod(jwt)) return [];
  const advice = 'no token will work: use another key or sign-method';
  return [`--auth-token: the parameters of the rsa-pss key forbid ${jwt.method}, so ${advice}`];
}

function secretWarnings(jwt: JwtKeys): string[] {
  if (!jwt.method.startsWith('HS')) return [];
  const bytes = jwt.publicKey.symmetricKeySize ?? 0;
  const bytesMin = Number(jwt.method.slice(2)) / 8;
  if (bytes >= bytesMin) return [];
  const advice = `anyone who sees a token can guess the secret: use ${bytesMin} random bytes`;
  return [`--auth-token: the secret in priv-key has ${bytes} bytes: ${advice}`];
}

function jwtOf(options: JwtOptions): JwtSettings {
  try {
    const wanted = options.signMethod.toLowerCase();
    const method = SIGN_METHODS.find((each) => each.toLowerCase() === wanted);
    if (method === undefined) {
      const right = SIGN_METHODS.join(', ');
      throw new Error(`sign-method: '${options.signMethod}' is not one of ${right}`);
    }
    return { ...keysOf(method, options), ttlMs: options.ttlMs ?? JWT_TTL_MS };
  } catch (cause) {
    if (!(cause instanceof Error)) throw cause;
    throw new ConfigError(`--auth-token: ${cause.message}`, { cause });
  }
}

function keysOf(method: SignMethod, { privateKeyFile, publicKeyFile }: JwtOptions): JwtKeys {
  if (method.startsWith('HS')) {
    if (privateKeyFile === undefined) throw new Error(`${method} needs priv-key: a secret`);
    const secret = named('priv-key', () => readSecret(privateKeyFile));
    return { method, privateKey: secret, publicKey: secret };
  }
  const privateKey =
    privateKeyFile === undefined
      ? null
      : named('priv-key', () => fitting(method, privateKeyFile, readPrivateKey(privateKeyFile)));
  if (publicKeyFile === undefined) {
    if (privateKey === null) throw new Error(`${method} needs priv-key, pub-key or both`);
    return { method, privateKey, publicKey: createPublicKey(privateKey) };
  }
  const publicKey = named('pub-key', () =>
    fitting(method, publicKeyFile, readPublicKey(publicKeyFile)),
  );
  if (privateKey !== null && !createPublicKey(privateKey).equals(publicKey)) {
    throw new Error(`pub-key: ${publicKeyFile} does not belong to priv-key ${privateKeyFile}`);
  }
  return { method, privateKey, publicKey };
}

function named(setting: string, read: () => KeyObject): KeyObject {
  try {
    return read();
  } catch (cause) {
    throw new Error(`${setting}: ${cause instanceof Error ? cause.message : cause}`, { cause });
  }
}

/** The type of key for each family of methods. */
const KEY_KINDS: Readonly<Record<string, readonly string[]>> = {
  RS: ['rsa'],
  PS: ['rsa', 'rsa-pss'],
  ES256: ['ec prime256v1'],
  ES384: ['ec secp384r1'],
  ES512: ['ec secp521r1'],
  EdDSA: ['ed25519'],
};

/** The key. @throws Error when the method cannot use it. */
function fitting(method: SignMethod, file: string, key: KeyObject): KeyObject {
  const { namedCurve, modulusLength } = key.asymmetricKeyDetails ?? {};
  const kind = [key.asymmetricKeyType, ...(namedCurve === undefined ? [] : [namedCurve])].join(' ');
  const right = KEY_KINDS[method] ?? KEY_KINDS[method.slice(0, 2)] ?? [];
  if (!right.includes(kind)) {
    throw new Error(`${file} is a key of type ${kind}; ${method} needs ${right.join(' or ')}`);
  }
  if (modulusLength !== undefined && modulusLength < RSA_BITS_MIN) {
    throw new Error(`${file} has ${modulusLength} bits; at least ${RSA_BITS_MIN} are needed`);
  }
  return key;
}
