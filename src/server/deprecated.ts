/* Internals that version 0.1 exported by accident. They keep working, but are not documented. */

import type { EtcdMember } from '../etcd/index.ts';
import { silentLog } from '../io/index.ts';
import { PasswordHasher } from './access/passwords.ts';
import { etcdMember } from './calls/etcd-member.ts';
import { KeysHasher } from './calls/keys-hash.ts';
import { Member } from './member/member.ts';

export {
  /** @deprecated Use the option `auditLog` of `startServer`. */
  lineOf as auditLine,
} from './access/audit.ts';
export {
  /** @deprecated Use `server.clerk()`. */
  serviceOf,
} from './access/caller-service.ts';
export {
  /** @deprecated Use `server.clerk()`. */
  ExecuteSession,
} from './calls/execute-session.ts';
export {
  /** @deprecated `startServer` tells an empty directory from a used one. */
  hasData,
} from './config/config.ts';
export {
  /** @deprecated Use `startServer`. */
  Member,
} from './member/member.ts';
export type {
  /** @deprecated Use `ServerOptions`. */
  MemberOptions,
} from './member/member-options.ts';
export type {
  /** @deprecated Use `startServer`. */
  AskLink,
  /** @deprecated Use `startServer`. */
  OpenAskLink,
} from './membership/ask-terms.ts';
export {
  /** @deprecated Use `quorate recover`. */
  type OpenedSurvivor,
  /** @deprecated Use `quorate recover`. */
  openSurvivor,
  /** @deprecated Use `quorate recover`. */
  type Survivor,
} from './recovery/recover.ts';
export {
  /** @deprecated Use `startServer`. */
  type OpenMemberOptions,
  /** @deprecated Use `startServer`. */
  openMember,
} from './recovery/rejoin.ts';

declare module './member/member.ts' {
  interface Member {
    /** @deprecated Use `startServer`, and a client of etcd. */
    readonly etcd: EtcdMember;
  }
}

// A member knows no door, so this property is added from outside. Idle threads need no closing.
Object.defineProperty(Member.prototype, 'etcd', {
  get(this: Member): EtcdMember {
    const keys = new KeysHasher(this.state, silentLog);
    const value = etcdMember(this, { keys, passwords: new PasswordHasher({}) });
    Object.defineProperty(this, 'etcd', { value });
    return value;
  },
});
