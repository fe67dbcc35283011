import { equalBytes, utf8Bytes } from '../lib/index.ts';
import { BackupError } from './error.ts';

export type Transform = (data: Uint8Array) => Promise<Uint8Array>;

export function isEncrypted(data: Uint8Array): boolean {
  const magic = utf8Bytes('age-encryption.org/');
  return equalBytes(data.subarray(0, magic.length), magic);
}

/** @throws BackupError INVALID_ARGUMENT */
export async function encrypterOf(recipients: readonly string[]): Promise<Transform> {
  const encrypter = new (await import('age-encryption')).Encrypter();
  addKeys(recipients, (key) => encrypter.addRecipient(key), ['recipient', 'public key (age1…)']);
  return (data) => encrypter.encrypt(data);
}

/** @throws BackupError INVALID_ARGUMENT */
export async function decrypterOf(identities: readonly string[]): Promise<Transform> {
  const decrypter = new (await import('age-encryption')).Decrypter();
  const words = ['identity', 'secret key (AGE-SECRET-KEY-…)'] as const;
  addKeys(identities, (key) => decrypter.addIdentity(key), words);
  return (data) => decrypter.decrypt(data);
}

function addKeys(
  keys: readonly string[],
  add: (key: string) => void,
  [role, wanted]: readonly [string, string],
): void {
  for (const [at, key] of keys.entries()) {
    try {
      add(key.trim());
    } catch {
      // The cause is left out, because it quotes the key.
      const said = `${role} ${at + 1} is not a valid ${wanted}: copy it again from age-keygen`;
      throw new BackupError('INVALID_ARGUMENT', said);
    }
  }
}
