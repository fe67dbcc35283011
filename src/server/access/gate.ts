import { type AccessView, type Caller, KvError } from '../../api/index.ts';
import { errorOf } from '../../etcd/index.ts';
import type { GrpcCall, GrpcMethod, GrpcReply, GrpcUnaryMethod } from '../../grpc/index.ts';
import { type Need, needOf } from './access-table.ts';
import type { Callers } from './audited.ts';
import { laterBidi, laterServerStream } from './later-stream.ts';
import type { Proof } from './login.ts';
import type { UserUsage } from './user-usage.ts';

/** The methods of all services, by path. */
export type Methods = ReadonlyMap<string, GrpcMethod>;

export interface GateParts {
  readonly access: AccessView;
  /** The methods that act as one user. `caller` is undefined if the client is not logged in. */
  readonly methodsOf: (caller: Caller | undefined) => Methods;
  /** Throws or rejects with a GrpcError when a call does not prove who sent it. */
  readonly callerOf: (proof: Proof) => Caller | Promise<Caller>;
  /** Delays or refuses calls beyond the limits of their user. Default: no limits. */
  readonly usage?: Pick<UserUsage, 'admit'>;
  /** Is told the caller of each call, before anything is decided. */
  readonly callers?: Pick<Callers, 'saw' | 'refused'>;
  /** The method that tells a caller why its proof was refused. @throws the error itself. */
  readonly refusedMethod: (path: string, error: unknown) => GrpcMethod;
}

/** Cached method sets, one per user. A full cache is cleared. */
const KEPT_MAX = 1_000;

/**
 * The one gate in front of all methods. While clients have to log in, it finds out who calls,
 * looks up what the method needs (access-table.ts), and hands the call to the methods of that user.
 * Rights to keys are checked where the call is carried out.
 */
export function gatedMethods(parts: GateParts): Methods {
  const gate = new Gate(parts);
  return new Map([...gate.open].map(([path, method]) => [path, gate.guard(path, method)] as const));
}

class Gate {
  /** For everybody, while nobody has to log in. */
  readonly open: Methods;
  readonly #parts: GateParts;
  /** By user, then by revision. */
  readonly #kept = new Map<string, Map<number, Methods>>();
  #keptCount = 0;

  constructor(parts: GateParts) {
    this.#parts = parts;
    this.open = parts.methodsOf(undefined);
  }

  guard(path: string, method: GrpcMethod): GrpcMethod {
    const { access } = this.#parts;
    const find = <T extends GrpcMethod['type']>(call: GrpcCall) =>
      this.#methodFor<T>(path, call) as Found<GrpcMethod & { readonly type: T }>;
    switch (method.type) {
      case 'unary':
        return {
          type: 'unary',
          handle(request, call, reply) {
            if (!access.state.enabled) return method.handle(request, call, reply);
            const found = find<'unary'>(call);
            if (!(found instanceof Promise)) return found.handle(request, call, reply);
            handleLater(found, { request: request.slice(), call, reply });
          },
        };
      case 'bidi':
        return {
          type: 'bidi',
          open(call, stream) {
            const found = access.state.enabled ? find<'bidi'>(call) : method;
            return found instanceof Promise
              ? laterBidi(found, call, stream)
              : found.open(call, stream);
          },
        };
      case 'serverStream':
        return {
          type: 'serverStream',
          open(request, call, stream) {
            const found = access.state.enabled ? find<'serverStream'>(call) : method;
            return found instanceof Promise
              ? laterServerStream(found, { request: request.slice(), call, stream })
              : found.open(request, call, stream);
          },
        };
      case 'clientStream':
        throw new Error('no service has such a method');
      default:
        return method satisfies never;
    }
  }

  /** The method that acts as the caller. @throws GrpcError for a call that is not allowed. */
  #methodFor<T extends GrpcMethod['type']>(path: string, call: GrpcCall): Found<GrpcMethod> {
    const need = needOf(path);
    if (need === null) throw errorOf(new KvError('PERMISSION_DENIED', 'no rule for this method'));
    const open = this.open.get(path) as GrpcMethod & { readonly type: T };
    if (need === 'open') return open;
    const admit = (caller: Caller): GrpcMethod => {
      this.#parts.callers?.saw(call, caller);
      const refusal = need === 'root' ? this.#parts.access.refusalOf(caller, 'root') : null;
      if (refusal !== null) throw errorOf(refusal);
      const method = this.#methodsOf(caller).get(path) as GrpcMethod;
      if (this.#isExempt(need, caller)) return method;
      return this.#parts.usage?.admit(caller.user, call, method) ?? method;
    };
    const refuse = (error: unknown): GrpcMethod => {
      this.#parts.callers?.refused(call, error);
      return this.#parts.refusedMethod(path, error);
    };
    let caller: Caller | Promise<Caller>;
    try {
      caller = this.#parts.callerOf(proofIn(call));
    } catch (error) {
      return refuse(error);
    }
    return caller instanceof Promise ? caller.then(admit, refuse) : admit(caller);
  }

  /** Administrators are never limited, so that they can always raise a limit. */
  #isExempt(need: Need, caller: Caller): boolean {
    if (need === 'own') return this.#parts.access.refusalOf(caller, 'root') === null;
    return need === 'root';
  }

  #methodsOf(caller: Caller): Methods {
    const { user, revision } = caller;
    const known = this.#kept.get(user)?.get(revision);
    if (known !== undefined) return known;
    const methods = this.#parts.methodsOf(caller);
    if (this.#keptCount >= KEPT_MAX) {
      this.#kept.clear();
      this.#keptCount = 0;
    }
    const ofUser = this.#kept.get(user) ?? new Map<number, Methods>();
    this.#kept.set(user, ofUser.set(revision, methods));
    this.#keptCount++;
    return methods;
  }
}

type Found<T> = T | Promise<T>;

const BEARER = /^Bearer +/i;

/** As etcd: metadata `token`, else `authorization`. */
function proofIn(call: GrpcCall): Proof {
  const token = call.metadata('token') ?? call.metadata('authorization');
  return {
    token: token?.includes(' ') === true ? token.replace(BEARER, '') : token,
    commonName: call.commonName,
    remote: call.remote,
  };
}

function handleLater(
  found: Promise<GrpcUnaryMethod>,
  { request, call, reply }: { request: Uint8Array; call: GrpcCall; reply: GrpcReply },
): void {
  found
    .then((method) => method.handle(request, call, reply))
    .catch((error: unknown) => reply.fail(error));
}
