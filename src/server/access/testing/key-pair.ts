import { createSecretKey, generateKeyPairSync, type KeyObject } from 'node:crypto';
import type { SignMethod } from '../../jwt/jwt.ts';

type KeyPair = Record<'publicKey' | 'privateKey', KeyObject>;

/** Making a pair takes up to a second, so all methods of RSA share one. */
let rsa: KeyPair | null = null;

/** Keys that fit the method. The secret of HS is shorter than any digest. */
export function keyPair(method: SignMethod): KeyPair {
  if (method.startsWith('HS')) {
    const secret = createSecretKey(Buffer.from('a secret that all members have\n'));
    return { publicKey: secret, privateKey: secret };
  }
  if (method === 'EdDSA') return generateKeyPairSync('ed25519');
  if (!method.startsWith('ES')) {
    rsa ??= generateKeyPairSync('rsa', { modulusLength: 2_048 });
    return rsa;
  }
  const namedCurve = { ES256: 'P-256', ES384: 'P-384' }[method as string] ?? 'P-521';
  return generateKeyPairSync('ec', { namedCurve });
}
