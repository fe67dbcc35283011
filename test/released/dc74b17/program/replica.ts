import { equal, ok } from 'node:assert/strict';
import { savedMachine, type WholeStateMachine } from '../../../../src/embed/index.ts';

/*
 * A program that was written for release 0.3.0: the new exports of `quorate/replica`. It must
 * compile and run as it is; only additions may be made.
 */

export async function useReplica(): Promise<void> {
  const machine: WholeStateMachine = savedMachine(
    { apply: (command) => command, save: () => Buffer.from('state'), restore() {} },
    { storage: { initial: null, write: (_, done) => done(null) }, clock: { defer: setImmediate } },
  );
  const { position, bytes } = machine.saveNow();
  equal(position.index, 0);
  ok(Buffer.from(bytes).includes('state'));
}
