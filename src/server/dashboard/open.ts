/*
 * A member's dashboard. Only this file, the recorders (timeline, activity, sampler) and
 * peer-calls.ts load at the start. report.ts loads when a peer asks, the rest at the first visit:
 *
 *   visits.ts ── gate and audit ──▶ keys.ts, edits.ts             one answer
 *                              └──▶ viewers.ts ──▶ survey.ts      asks the members, once for all
 *                                              └─▶ live.ts        leases, locks, sessions, watch
 */
import type { KvService } from '../../api/index.ts';
import type { EtcdMember } from '../../etcd/index.ts';
import type { HttpExchange } from '../../gateway/index.ts';
import type { Io } from '../../io/index.ts';
import type { PeerTransport, TransportHandlers } from '../../transport/index.ts';
import type { Methods } from '../access/gate.ts';
import type { Closers } from '../closers.ts';
import type { ServerConfig } from '../config.ts';
import type { SecuredPorts } from '../doors/secured-ports.ts';
import type { Member } from '../member/member.ts';
import type { DiskTimes } from '../metrics/disk.ts';
import type { ServerOptions } from '../options.ts';
import { Activity } from './activity.ts';
import { DASHBOARD_LIMITS } from './limits.ts';
import { PeerCalls } from './peer-calls.ts';
import type { Timeline } from './timeline.ts';

interface DashboardParts {
  readonly options: ServerOptions;
  readonly config: ServerConfig;
  readonly io: Io;
  readonly closers: Closers;
  readonly secured: SecuredPorts;
  readonly diskTimes: DiskTimes;
  readonly member: Member;
  readonly links: () => PeerTransport | null;
  readonly timeline: Timeline;
}

export interface Sources extends DashboardParts {
  /** Null if the dashboard is off. */
  readonly activity: Activity | null;
  readonly peers: PeerCalls;
  /** Logs a bug. A bug in the dashboard does not stop the member. */
  readonly onDefect: (error: unknown) => void;
}

/** Puts methods behind the gate and the audit log. `seen` acts as the calling user. */
export type Guard = (methodsOf: (seen: EtcdMember) => Methods) => Methods;

/** A complete request. */
export interface Visit {
  readonly exchange: HttpExchange;
  /** Null if it is too large. */
  readonly body: Uint8Array | null;
  readonly closed: AbortSignal;
  readonly stopping: AbortSignal;
}

type Handle = (exchange: HttpExchange) => void;

export interface Dashboard {
  /** Times a sample of the service's calls. */
  sampled(service: KvService): KvService;
  /** Takes the dashboards' messages, and passes the others on. */
  peerHandlers(others: TransportHandlers): TransportHandlers;
  /** Serves `/` and `/dashboard/`, and passes the other paths on. */
  door(guard: Guard, others: Handle): Handle;
}

/** A member with the dashboard off still reports its status to the other members' dashboards. */
export function openDashboard(parts: DashboardParts): Dashboard {
  const { options, config, io, closers, member, links, timeline } = parts;
  const onDefect = (error: unknown): void => {
    const { message, stack } = error instanceof Error ? error : new Error(String(error));
    io.log.error(`a page failed: ${message}`, { stack });
  };
  const activity = options.dashboard === false ? null : new Activity(member, io.clock);
  let report: Promise<typeof import('./report.ts')> | undefined;
  const peers = new PeerCalls({
    ...{ memberId: config.memberId, clock: io.clock, links, onDefect },
    async answer(question) {
      report ??= import('./report.ts');
      return (await report).answerPeer(sources, question);
    },
  });
  const sources: Sources = { ...parts, activity, peers, onDefect };
  // With a replaced disk, the data directory is not a path of this machine.
  const directory = options.io?.disk === undefined ? config.dataDir : null;
  if (activity !== null) timeline.begin(config.memberId, directory);
  closers.add(async () => {
    activity?.close();
    peers.close();
    await timeline.close();
  });
  return {
    sampled: (service) => activity?.sampler.around(service) ?? service,
    peerHandlers: (others) => peers.around(others),
    door: (guard, others) => (activity === null ? others : doorOf(sources, guard, others)),
  };
}

function doorOf(sources: Sources, guard: Guard, others: Handle): Handle {
  let loaded: Promise<(visit: Visit) => Promise<void>> | undefined;
  return (exchange) => {
    if (exchange.path !== '/' && !exchange.path.startsWith('/dashboard/')) return others(exchange);
    receive(exchange, (visit) => {
      loaded ??= import('./visits.ts').then(({ openVisits }) => openVisits(sources, guard));
      loaded
        .then((serve) => serve(visit))
        .catch((error: unknown) => {
          sources.onDefect(error);
          exchange.destroy();
        });
    });
  };
}

function receive(exchange: HttpExchange, serve: (visit: Visit) => void): void {
  const [closed, stopping] = [new AbortController(), new AbortController()];
  const parts: Uint8Array[] = [];
  let bytesLeft: number = DASHBOARD_LIMITS.requestBytesMax;
  exchange.listen({
    onData(bytes) {
      bytesLeft -= bytes.length;
      if (bytesLeft >= 0) parts.push(Buffer.from(bytes));
    },
    onEnd() {
      const body = bytesLeft < 0 ? null : Buffer.concat(parts.splice(0));
      serve({ exchange, body, closed: closed.signal, stopping: stopping.signal });
    },
    onDrain() {},
    onStopping: () => stopping.abort(),
    onClosed: () => closed.abort(),
  });
}
