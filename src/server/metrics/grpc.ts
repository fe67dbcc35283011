import {
  GRPC_STATUS,
  type GrpcStatus,
  HANDLING_SECONDS,
  type MethodTally,
} from '../../grpc/index.ts';

/*
 * gRPC metrics with the names and labels of go-grpc-prometheus. All codes of all methods make a
 * thousand series. The text is built here, because prom-client would block the event loop for 5 ms
 * at every scrape.
 */

/** As Go writes the codes. */
const CODE_NAMES: Readonly<Record<GrpcStatus, string>> = {
  OK: 'OK',
  CANCELLED: 'Canceled',
  UNKNOWN: 'Unknown',
  INVALID_ARGUMENT: 'InvalidArgument',
  DEADLINE_EXCEEDED: 'DeadlineExceeded',
  NOT_FOUND: 'NotFound',
  ALREADY_EXISTS: 'AlreadyExists',
  PERMISSION_DENIED: 'PermissionDenied',
  RESOURCE_EXHAUSTED: 'ResourceExhausted',
  FAILED_PRECONDITION: 'FailedPrecondition',
  ABORTED: 'Aborted',
  OUT_OF_RANGE: 'OutOfRange',
  UNIMPLEMENTED: 'Unimplemented',
  INTERNAL: 'Internal',
  UNAVAILABLE: 'Unavailable',
  DATA_LOSS: 'DataLoss',
  UNAUTHENTICATED: 'Unauthenticated',
};

const TYPE_NAMES: Readonly<Record<MethodTally['type'], string>> = {
  unary: 'unary',
  serverStream: 'server_stream',
  bidi: 'bidi_stream',
};

/** One line of the page, without its value, and where the value is. */
interface Series {
  readonly name: string;
  readonly read: () => number;
}

/** Counts of calls as a part of a Prometheus page; the tallies are read at every call. */
export function grpcMetrics(tallies: readonly MethodTally[]): () => string {
  const perMethod = (name: string, read: (tally: MethodTally) => number): Series[] =>
    tallies.map((tally) => ({ name: `${name}{${labelsOf(tally)}}`, read: () => read(tally) }));
  const families: readonly [head: string, series: Series[]][] = [
    [
      counterHead('grpc_server_started_total', 'Calls that began.'),
      perMethod('grpc_server_started_total', ({ started }) => started),
    ],
    [
      counterHead('grpc_server_handled_total', 'Finished calls, by status.'),
      tallies.flatMap(handledOf),
    ],
    [
      counterHead('grpc_server_msg_received_total', 'Messages received.'),
      perMethod('grpc_server_msg_received_total', ({ received }) => received),
    ],
    [
      counterHead('grpc_server_msg_sent_total', 'Messages sent.'),
      perMethod('grpc_server_msg_sent_total', ({ sent }) => sent),
    ],
  ];
  const textOf = ([head, series]: (typeof families)[number]): string =>
    head + series.map(({ name, read }) => `${name} ${read()}\n`).join('');
  return () => `${families.map(textOf).join('\n')}\n${durationsOf(tallies)}`;
}

/** Only methods that were called, because all of them would double the page. */
function durationsOf(tallies: readonly MethodTally[]): string {
  const name = 'grpc_server_handling_seconds';
  const text = [`# HELP ${name} How long calls took.\n# TYPE ${name} histogram\n`];
  for (const tally of tallies) {
    const count = tally.durations.reduce((sum, each) => sum + each, 0);
    if (count === 0) continue;
    const labels = labelsOf(tally);
    let below = 0;
    for (const [i, bound] of HANDLING_SECONDS.entries()) {
      below += tally.durations[i] ?? 0;
      text.push(`${name}_bucket{${labels},le="${bound}"} ${below}\n`);
    }
    text.push(`${name}_bucket{${labels},le="+Inf"} ${count}\n`);
    text.push(`${name}_sum{${labels}} ${tally.seconds}\n${name}_count{${labels}} ${count}\n`);
  }
  return text.join('');
}

function counterHead(name: string, help: string): string {
  return `# HELP ${name} ${help}\n# TYPE ${name} counter\n`;
}

/** Includes codes that never occurred, because a rate needs the 0 before the first 1. */
function handledOf(tally: MethodTally): Series[] {
  const labels = labelsOf(tally);
  return Object.entries(CODE_NAMES).map(([status, code]) => ({
    name: `grpc_server_handled_total{grpc_code="${code}",${labels}}`,
    read: () => tally.handled[GRPC_STATUS[status as GrpcStatus]] ?? 0,
  }));
}

/** In etcd's order. Names of methods have nothing in them that would have to be escaped. */
function labelsOf({ path, type }: MethodTally): string {
  const [, service, method] = path.split('/');
  return `grpc_method="${method}",grpc_service="${service}",grpc_type="${TYPE_NAMES[type]}"`;
}
