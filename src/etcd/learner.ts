import type { GrpcError, GrpcMethod } from '../grpc/index.ts';
import { EMPTY_BYTES } from '../lib/index.ts';
import { decoded, type EtcdContext, type Methods } from './context.ts';
import { etcdError } from './errors.ts';
import { RANGE_REQUEST } from './messages/kv.ts';

/*
 * A learner does not vote and may lag far behind. As in etcd, it answers only requests for its
 * local state, so clients switch to another member.
 */

const NOT_FOR_LEARNERS: GrpcError = etcdError('UNAVAILABLE', 'rpc not supported for learner');

/** Methods that a learner always serves. */
const SERVED: ReadonlySet<string> = new Set(['Status', 'Snapshot']);

/** Wraps the methods so that a learner refuses the same calls as an etcd learner. */
export function exceptForLearners({ member }: EtcdContext, methods: Methods): Methods {
  const check = (): void => {
    if (member.isLearner) throw NOT_FOR_LEARNERS;
  };
  const checkRange = (request: Uint8Array): void => {
    if (member.isLearner && !decoded(RANGE_REQUEST, request).serializable) throw NOT_FOR_LEARNERS;
  };
  const entries = Object.entries(methods).map(([name, method]) => {
    const checked = checkedFirst(method, name === 'Range' ? checkRange : check);
    return [name, SERVED.has(name) ? method : checked] as const;
  });
  return Object.fromEntries(entries);
}

function checkedFirst(method: GrpcMethod, check: (request: Uint8Array) => void): GrpcMethod {
  switch (method.type) {
    case 'unary':
      return {
        type: 'unary',
        handle(request, call, reply) {
          check(request);
          method.handle(request, call, reply);
        },
      };
    case 'serverStream':
      return {
        type: 'serverStream',
        open(request, call, stream) {
          check(request);
          return method.open(request, call, stream);
        },
      };
    case 'bidi':
      return {
        type: 'bidi',
        open(call, stream) {
          check(EMPTY_BYTES);
          return method.open(call, stream);
        },
      };
    case 'clientStream':
      throw new Error('etcd has no such method');
    default:
      return method satisfies never;
  }
}
