import type { Log } from '../../io/index.ts';
import { PasswordHasher } from '../access/passwords.ts';
import { KeysHasher } from './keys-hash.ts';
import type { MemberState } from './state.ts';

/** A member's threads, for work that would block its event loop. */
export class MemberThreads {
  readonly keys: KeysHasher;
  readonly passwords: PasswordHasher;

  /** `passwordCost`: bcrypt cost of new hashes. */
  constructor(state: MemberState, log: Log, passwordCost: number | undefined) {
    this.keys = new KeysHasher(state, log);
    this.passwords = new PasswordHasher({ cost: passwordCost });
  }

  close(): void {
    this.keys.close();
    this.passwords.close();
  }
}
