import { expect, test } from 'vitest';
import {
  type ChangesRequest,
  decodeAnswer,
  encodeAlarmCommand,
  encodeAnswer,
  encodeAuthCommand,
  encodeCommand,
} from '../../api/index.ts';
import { ManualClock } from '../../grpc/testing/manual-clock.ts';
import { encodeClusterCommand, KvStateMachine } from '../../kv/index.ts';
import type { Replica } from '../../replica/index.ts';
import { memoryStore } from '../../store/index.ts';
import { testStatus } from '../testing/service.ts';
import { createForwarder, createService, type ServiceParts } from './service.ts';

const SKIPPED = encodeAnswer({ type: 'skip' });

/** Both ways into the log, and the commands that got there. */
function doors() {
  const proposed: Uint8Array[] = [];
  const replica: Pick<Replica, 'propose' | 'status'> = {
    propose(command, done) {
      proposed.push(command);
      done({ type: 'applied', answer: SKIPPED });
    },
    status: () => ({ leader: 1n, term: 1 }) as ReturnType<Replica['status']>,
  };
  const machine = new KvStateMachine({ store: memoryStore() });
  const parts: ServiceParts = {
    replica: replica as Replica,
    held: replica,
    machine: () => machine,
    hintOf: (memberId) => ({ memberId, clientUrls: [] }),
    isApart: () => false,
    status: testStatus,
    isOpen: () => true,
    refusalOf: () => null,
    failures: { proposals: 0, reads: 0, slowReads: 0 },
    changeMembers: (_request, done) => done(null),
  };
  const clock = new ManualClock();
  const feed = {
    revision: 1,
    compactRevision: 0,
    compacting: false,
    changes: (request: ChangesRequest) => machine.changes(request),
    onApplied: () => () => {},
  };
  const forwarder = createForwarder(parts, {
    memberId: 1n,
    clock,
    random: { uint32: () => 7 },
    requestTimeoutMs: 1_000,
    send: () => true,
    isConnected: () => true,
    appliedIndex: () => 0,
  });
  return { proposed, service: createService(parts, { feed, clock }), forwarder };
}

test('only a leader itself proposes a cluster command: no door lets one through', () => {
  const { proposed, service, forwarder } = doors();
  const cluster = encodeClusterCommand({
    level: 2,
    life: 'a'.repeat(32),
    isProvisional: false,
  });
  const answers: unknown[] = [];
  const reply = (answer: Uint8Array): void => void answers.push(decodeAnswer(answer));
  // Commands come from clerks, from etcd clients (gRPC and gateway), and from other members.
  service.execute(cluster, reply);
  forwarder.execute(cluster, reply);
  forwarder.receive({ type: 'forward', from: 2n, to: 1n, firstId: 1, commands: [cluster] });
  expect(answers).toMatchObject([{ code: 'INVALID_ARGUMENT' }, { code: 'INVALID_ARGUMENT' }]);
  expect(proposed).toEqual([]);

  const skip = encodeCommand({ type: 'operation', session: null, operation: { type: 'skip' } });
  service.execute(skip, reply);
  forwarder.execute(skip, reply);
  forwarder.receive({ type: 'forward', from: 2n, to: 1n, firstId: 2, commands: [skip] });
  expect(proposed).toEqual([skip, skip, skip]);
});

test("alarms and users are changed by etcd's clients only", () => {
  const { proposed, service, forwarder } = doors();
  const ofEtcd = [
    encodeAlarmCommand({ alarm: { memberId: 1n, kind: 'corrupt' }, isRaised: true }),
    encodeAuthCommand({ type: 'roleAdd', name: 'r' }),
  ];
  const answers: unknown[] = [];
  for (const command of ofEtcd) {
    service.execute(command, (answer) => void answers.push(decodeAnswer(answer)));
  }
  const refusal = { code: 'INVALID_ARGUMENT', message: 'not a command' };
  expect(answers).toMatchObject([refusal, refusal]);
  expect(proposed).toEqual([]);
  for (const command of ofEtcd) forwarder.execute(command, () => {});
  expect(proposed).toEqual(ofEtcd);
});
