import { expect, test } from 'vitest';
import {
  encodeAnswer,
  encodeCommand,
  encodeExecuteReplies,
  encodeExecuteRequests,
  type Operation,
  prefixRange,
} from '../../api/index.ts';
import { ETCD_EXCHANGES } from '../../etcd/index.ts';
import {
  type GrpcBidiMethod,
  type GrpcCall,
  GrpcError,
  type GrpcMethod,
  type GrpcReply,
  type GrpcStream,
  type GrpcStreamHandlers,
} from '../../grpc/index.ts';
import { silentLog, systemClock } from '../../io/index.ts';
import { utf8Bytes } from '../../lib/index.ts';
import { type Audit, type AuditEntry, openAudit } from './audit.ts';
import type { AuditLevel } from './audit-choice.ts';
import { auditedMethods, Callers } from './audited.ts';

const REPLY: GrpcReply = { answer() {}, answerFrom() {}, fail() {} };
const DENIED = new GrpcError('PERMISSION_DENIED', 'permission denied');

/** Calls one method of a member. Returns the records, without time and address. */
async function entriesOf(
  path: string,
  run: (method: GrpcMethod, call: GrpcCall, leave: () => void) => void,
  { method, level = 'admin' }: { method: GrpcMethod; level?: AuditLevel },
): Promise<object[]> {
  const entries: object[] = [];
  const take = ({ time: _time, remote: _remote, ...entry }: AuditEntry): void => {
    entries.push(entry);
  };
  const audit = await openAudit(take, level, { clock: systemClock, log: silentLog });
  const callers = new Callers();
  const gone = new AbortController();
  const call = { path, remote: '::1', signal: gone.signal } as GrpcCall;
  callers.saw(call, { user: 'ann', revision: 1 });
  const methods = auditedMethods(new Map([[path, method]]), audit, callers);
  run(methods.get(path) as GrpcMethod, call, () => gone.abort());
  return entries;
}

function answering(end: (reply: GrpcReply) => void): GrpcMethod {
  return { type: 'unary', handle: (_request, _call, reply) => end(reply) };
}

function ask(request: object) {
  return (method: GrpcMethod, call: GrpcCall): void => {
    const bytes = ETCD_EXCHANGES.get(call.path)?.request.encode(request) ?? new Uint8Array();
    if (method.type === 'unary') method.handle(bytes, call, REPLY);
  };
}

const OK = answering((reply) => reply.answer(new Uint8Array()));

test('a call is recorded with its user, its target and how it has ended', async () => {
  const path = '/etcdserverpb.KV/Put';
  const put = ask({ key: utf8Bytes('k'), value: utf8Bytes('secret') });
  const entry = { user: 'ann', method: path, target: 'k' };
  expect(await entriesOf(path, put, { method: OK })).toEqual([]);
  expect(await entriesOf(path, put, { method: OK, level: 'write' })).toEqual([
    { ...entry, outcome: 'OK' },
  ]);
  const refusing = answering((reply) => {
    reply.fail(DENIED);
    reply.fail(DENIED);
  });
  const throwing = answering(() => {
    throw DENIED;
  });
  for (const method of [refusing, throwing]) {
    const entries = await entriesOf(
      path,
      (each, call) => {
        if (method === throwing) expect(() => put(each, call)).toThrow(DENIED);
        else put(each, call);
      },
      { method },
    );
    expect(entries).toEqual([{ ...entry, outcome: 'PERMISSION_DENIED' }]);
  }
});

test('only alarms that are raised or lifted are administration', async () => {
  const path = '/etcdserverpb.Maintenance/Alarm';
  expect(await entriesOf(path, ask({ action: 0 }), { method: OK })).toEqual([]);
  expect(await entriesOf(path, ask({ action: 2 }), { method: OK })).toHaveLength(1);
});

test('a stream is recorded once, when either side has ended it', async () => {
  const path = '/etcdserverpb.Watch/Watch';
  let stream: GrpcStream | undefined;
  const method: GrpcMethod = {
    type: 'bidi',
    open(_call, opened) {
      stream = opened;
      return { onMessage() {}, onEnd() {}, onClosed() {}, onStopping() {} };
    },
  };
  const inner = { end() {} } as Partial<GrpcStream> as GrpcStream;
  const open = (end: (leave: () => void) => void) => {
    return (opened: GrpcMethod, call: GrpcCall, leave: () => void): void => {
      if (opened.type === 'bidi') opened.open(call, inner);
      end(leave);
      leave();
    };
  };
  const level = 'all';
  const entry = { user: 'ann', method: path };
  expect(
    await entriesOf(
      path,
      open((leave) => leave()),
      { method, level },
    ),
  ).toEqual([{ ...entry, outcome: 'OK' }]);
  expect(
    await entriesOf(
      path,
      open(() => stream?.end(DENIED)),
      { method, level },
    ),
  ).toEqual([{ ...entry, outcome: 'PERMISSION_DENIED' }]);
});

test('each command of a clerk is recorded, refused ones at every level', async () => {
  const operations: Operation[] = [
    { type: 'compact', revision: 5 },
    { type: 'append', key: utf8Bytes('a'), value: utf8Bytes('secret') },
    { type: 'delete', range: prefixRange(utf8Bytes('b/')), prevKv: false },
  ];
  const requests = operations.map((operation, id) => {
    const command = encodeCommand({ type: 'operation', session: null, operation });
    return { id, body: { type: 'command', command } } as const;
  });
  const message = 'permission denied';
  const refused = encodeAnswer({ type: 'error', code: 'PERMISSION_DENIED', message, leader: null });
  const method: GrpcMethod = {
    type: 'bidi',
    open: (_call, stream) => ({
      onMessage() {
        const done = encodeAnswer({ type: 'compact', revision: 9 });
        stream.send(encodeExecuteReplies([{ id: 2, answer: refused }]));
        stream.send(encodeExecuteReplies([{ id: 0, answer: done }]));
      },
      onEnd() {},
      onClosed() {},
      onStopping() {},
    }),
  };
  const inner = { send() {}, end() {} } as Partial<GrpcStream> as GrpcStream;
  const run = (opened: GrpcMethod, call: GrpcCall, leave: () => void): void => {
    if (opened.type !== 'bidi') return;
    const handlers = opened.open(call, inner);
    handlers.onMessage(encodeExecuteRequests(requests));
    leave();
    handlers.onClosed();
  };
  const path = '/quorate.v1.Clerk/Execute';
  const entry = { user: 'ann', method: path };
  const always = [
    { ...entry, outcome: 'PERMISSION_DENIED', target: 'delete [b/, b0)' },
    { ...entry, outcome: 'OK', target: 'compact revision 5' },
  ];
  expect(await entriesOf(path, run, { method })).toEqual(always);
  // The append got no answer, so it may have run.
  const unknown = { ...entry, outcome: 'UNKNOWN', target: 'append a' };
  expect(await entriesOf(path, run, { method, level: 'write' })).toEqual([...always, unknown]);
});

test('a stream that stays open for a caller with a bad login is recorded as refused', async () => {
  const path = '/etcdserverpb.Watch/Watch';
  const callers = new Callers();
  const entries: unknown[] = [];
  const audit: Audit = { follows: () => true, record: (entry) => entries.push(entry), close };
  const open: GrpcBidiMethod['open'] = (call) => {
    callers.refused(call, new GrpcError('UNAUTHENTICATED', 'invalid auth token'));
    return {} as GrpcStreamHandlers;
  };
  const method = auditedMethods(new Map([[path, { type: 'bidi', open }]]), audit, callers);
  const gone = new AbortController();
  const call = { path, remote: '::1', signal: gone.signal } as GrpcCall;
  (method.get(path) as GrpcBidiMethod).open(call, {} as GrpcStream);
  gone.abort();
  expect(entries).toMatchObject([{ user: null, method: path, outcome: 'UNAUTHENTICATED' }]);
});

async function close(): Promise<void> {}

test('a login names a user, and nothing that may be a password', async () => {
  const callers = new Callers((name) => name === 'a, b');
  const path = '/etcdserverpb.Auth/Authenticate';
  const targetOf = (name: string): string | undefined =>
    callers.targetOf(path, ETCD_EXCHANGES.get(path)?.request.encode({ name }) ?? new Uint8Array());
  expect([targetOf('a, b'), targetOf('hunter2'), targetOf('')]).toEqual([
    'a,\\x20b',
    'unknown',
    undefined,
  ]);
});
