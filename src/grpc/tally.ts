import type { GrpcMethod } from './method.ts';
import { GRPC_STATUS } from './status.ts';

/** Statistics of one method since the server started. Counters only grow. */
export interface MethodTally {
  /** `/package.Service/Method`. */
  readonly path: string;
  readonly type: GrpcMethod['type'];
  /** Calls that reached the method. */
  readonly started: number;
  /** Finished calls, indexed by GRPC_STATUS code. */
  readonly handled: readonly number[];
  /** Messages received, and their uncompressed bytes without the prefix. */
  readonly received: number;
  readonly receivedBytes: number;
  /** Messages sent, and their bytes. */
  readonly sent: number;
  readonly sentBytes: number;
  /** Finished calls by duration: one bucket per HANDLING_SECONDS entry, plus one for longer. */
  readonly durations: readonly number[];
  /** Total duration of the finished calls. */
  readonly seconds: number;
}

/** Upper bounds of the `durations` buckets in seconds, as in Go servers. */
export const HANDLING_SECONDS = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10] as const;

/** A writable tally. It uses plain numbers, because every message updates it. */
export class CallCounter implements MethodTally {
  readonly path: string;
  readonly type: GrpcMethod['type'];
  readonly handled: number[] = Object.values(GRPC_STATUS).map(() => 0);
  started = 0;
  received = 0;
  receivedBytes = 0;
  sent = 0;
  sentBytes = 0;
  readonly durations: number[] = [...HANDLING_SECONDS, null].map(() => 0);
  seconds = 0;

  constructor(path: string, { type }: GrpcMethod) {
    this.path = path;
    this.type = type;
  }

  /** Counts a sent message. */
  send(bytes: number): void {
    this.sent++;
    this.sentBytes += bytes;
  }

  /** A call is over. Codes of newer peers, passed on by a method, count as UNKNOWN. */
  end(code: number, seconds: number): void {
    const known = code in this.handled ? code : GRPC_STATUS.UNKNOWN;
    this.handled[known] = (this.handled[known] ?? 0) + 1;
    let duration = 0;
    while (seconds > (HANDLING_SECONDS[duration] ?? Number.POSITIVE_INFINITY)) duration++;
    this.durations[duration] = (this.durations[duration] ?? 0) + 1;
    this.seconds += seconds;
  }
}

/** A method and its counter. */
export interface CountedMethod {
  readonly method: GrpcMethod;
  readonly counter: CallCounter;
}

/** Gives each method its counter. */
export function countedMethods(
  methods: ReadonlyMap<string, GrpcMethod>,
): ReadonlyMap<string, CountedMethod> {
  const counted = [...methods].map(([path, method]) => {
    return [path, { method, counter: new CallCounter(path, method) }] as const;
  });
  return new Map(counted);
}
