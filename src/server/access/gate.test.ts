import { expect, test } from 'vitest';
import { type AccessView, type Caller, KvError } from '../../api/index.ts';
import {
  type GrpcCall,
  GrpcError,
  type GrpcMethod,
  type GrpcStream,
  type GrpcStreamHandlers,
} from '../../grpc/index.ts';
import { type GateParts, gatedMethods } from './gate.ts';

const PUT = '/etcdserverpb.KV/Put';
const COMPACT = '/etcdserverpb.KV/Compact';
const WATCH = '/etcdserverpb.Watch/Watch';
const LOGIN = '/etcdserverpb.Auth/Authenticate';
const NEW = '/etcdserverpb.KV/SomethingNew';

const EVE: Caller = { user: 'eve', revision: 1 };

/** Methods that answer with their caller. */
function methodsOf(caller: Caller | undefined): ReadonlyMap<string, GrpcMethod> {
  const user = new TextEncoder().encode(caller?.user ?? 'nobody');
  const say: GrpcMethod = { type: 'unary', handle: (_request, _call, reply) => reply.answer(user) };
  const watch: GrpcMethod = {
    type: 'bidi',
    open: (_call, stream) => ({
      onMessage: (message) => stream.send(Uint8Array.of(...user, ...message)),
      onEnd: () => stream.end(null),
      onClosed() {},
      onStopping() {},
    }),
  };
  return new Map<string, GrpcMethod>([
    ...[PUT, COMPACT, LOGIN, NEW].map((path) => [path, say] as const),
    [WATCH, watch] as const,
  ]);
}

function gate(options: Partial<GateParts> & { readonly enabled?: boolean } = {}) {
  const { enabled = true, ...parts } = options;
  const access = {
    state: { enabled, revision: 1, since: 1 },
    refusalOf: ({ user }, need) => {
      return need === 'root' && user !== 'root' ? new KvError('PERMISSION_DENIED', '') : null;
    },
  } as Partial<AccessView> as AccessView;
  const callerOf: GateParts['callerOf'] = ({ token }) => {
    if (token === 'late') return Promise.resolve(EVE);
    if (token === 'late and bad') return Promise.reject(new GrpcError('UNAUTHENTICATED', 'bad'));
    if (token === null) throw new GrpcError('INVALID_ARGUMENT', 'user name is empty');
    return { user: token, revision: 1 };
  };
  const refusedMethod = (_path: string, error: unknown): never => {
    throw error;
  };
  return gatedMethods({ access, methodsOf, callerOf, refusedMethod, ...parts });
}

function callOf(headers: Readonly<Record<string, string>>): GrpcCall {
  const metadata = (name: string): string | null => headers[name] ?? null;
  return { metadata, commonName: null, remote: '::1' } as Partial<GrpcCall> as GrpcCall;
}

/** The answer as text, or the status. */
function say(
  methods: ReadonlyMap<string, GrpcMethod>,
  path: string,
  headers: Readonly<Record<string, string>> = {},
): Promise<string | number> {
  const method = methods.get(path);
  if (method?.type !== 'unary') throw new Error(path);
  return new Promise((resolve) => {
    const fail = (error: unknown): void => resolve((error as GrpcError).code);
    const answer = (bytes: Uint8Array): void => resolve(new TextDecoder().decode(bytes));
    try {
      method.handle(new Uint8Array(0), callOf(headers), { answer, answerFrom() {}, fail });
    } catch (error) {
      fail(error);
    }
  });
}

test('a call reaches the methods of the user who proves to have sent it', async () => {
  const methods = gate();
  expect(await say(methods, PUT, { authorization: 'eve' })).toBe('eve');
  expect(await say(methods, PUT, { authorization: 'Bearer eve' })).toBe('eve');
  expect(await say(methods, PUT, { authorization: 'eve', token: 'root' })).toBe('root');
  expect(await say(methods, PUT, { token: 'late' })).toBe('eve');
  expect(await say(methods, PUT, { token: 'late and bad' })).toBe(16);
  expect(await say(methods, PUT)).toBe(3);
});

test('some methods need the role root, one that logs in needs nothing', async () => {
  const methods = gate();
  expect(await say(methods, COMPACT, { token: 'eve' })).toBe(7);
  expect(await say(methods, COMPACT, { token: 'late' })).toBe(7);
  expect(await say(methods, COMPACT, { token: 'root' })).toBe('root');
  expect(await say(methods, LOGIN)).toBe('nobody');
});

test('a method without a rule is refused to everybody', async () => {
  expect(await say(gate(), NEW, { token: 'root' })).toBe(7);
});

test('while nobody has to log in, nobody is asked who they are', async () => {
  const callerOf = (): never => {
    throw new Error('asked');
  };
  const methods = gate({ enabled: false, callerOf });
  expect(await say(methods, PUT, { token: 'eve' })).toBe('nobody');
});

test('the methods of a user are made once', async () => {
  const made: string[] = [];
  const methods = gate({
    methodsOf(caller) {
      made.push(caller?.user ?? 'nobody');
      return methodsOf(caller);
    },
  });
  for (const token of ['eve', 'eve', 'root', 'eve']) await say(methods, PUT, { token });
  expect(made).toEqual(['nobody', 'eve', 'root']);
});

test('a stream waits until its caller is known, and keeps what was sent meanwhile', async () => {
  const method = gate().get(WATCH);
  if (method?.type !== 'bidi') throw new Error('no stream');
  const said: string[] = [];
  const ended = new Promise<GrpcError | null>((resolve) => {
    const stream = {
      send: (message) => said.push(new TextDecoder().decode(message)),
      end: resolve,
      pause: () => said.push('paused'),
      resume: () => said.push('resumed'),
    } as Partial<GrpcStream> as GrpcStream;
    const handlers: GrpcStreamHandlers = method.open(callOf({ token: 'late' }), stream);
    handlers.onMessage(new TextEncoder().encode('!'));
    handlers.onEnd();
  });
  expect(await ended).toBeNull();
  expect(said).toEqual(['paused', 'eve!', 'resumed']);
});
