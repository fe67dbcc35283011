import { decodeAnswer, encodeCall, KvError } from '../../api/index.ts';
import type { Io } from '../../io/index.ts';
import type { Member } from '../member/member.ts';
import { CONFIRMATION } from './barrier.ts';
import { Login, type TokenSettings } from './login.ts';

export interface OpenLoginParts {
  readonly member: Pick<Member, 'access' | 'etcd'>;
  readonly io: Io;
  readonly tokens: TokenSettings;
}

/** The login of a member: it asks and changes the state as the cluster itself. */
export function openLogin({ member, io, tokens }: OpenLoginParts): Login {
  const { service } = member.etcd;
  return new Login({
    ...io,
    tokens,
    view: () => member.access,
    passwords: { verify: (...check) => member.etcd.verifyPassword(...check) },
    confirm: () =>
      new Promise<void>((resolve, reject) => {
        service.read(CONFIRMATION, (bytes) => {
          const answer = decodeAnswer(bytes);
          if (answer.type !== 'error') return resolve();
          reject(new KvError(answer.code, answer.message));
        });
      }),
    execute: (command) =>
      new Promise((resolve) => {
        service.execute(encodeCall({ caller: null, command }), resolve);
      }),
  });
}
