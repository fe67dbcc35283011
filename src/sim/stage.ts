import { decodeMemberCommand, type MemberRole } from '../api/index.ts';
import type { Entry, MemberId } from '../raft/index.ts';
import { type AccessCast, accessCast, seenFrom } from './access/cast.ts';
import { ClerkActor } from './actors/clerk-actor.ts';
import { EtcdActor } from './actors/etcd-actor.ts';
import { HolderActor, type HolderParts } from './actors/holder-actor.ts';
import { WatchActor, type WatchParts, type WatchPlace } from './actors/watch-actor.ts';
import { Counters } from './counters.ts';
import type { SnapshotPhase } from './faults/snapshot-watch.ts';
import { Matrix } from './matrix.ts';
import { History } from './oracles/history.ts';
import { LeaseJudge } from './oracles/lease-judge.ts';
import { Oracle } from './oracles/oracle.ts';
import { Replay } from './oracles/replay.ts';
import { Twins } from './oracles/twins.ts';
import { fitsLongKeys, type Plan } from './plan.ts';
import type { Planted } from './planted.ts';
import type { Recording } from './recording.ts';
import { BALANCER } from './world/balancer.ts';
import { ClientNetwork } from './world/client-network.ts';
import { Fleet } from './world/fleet.ts';
import type { MemberParts } from './world/member-parts.ts';
import { PeerNetwork } from './world/peer-network.ts';
import { PeerPorts } from './world/peer-ports.ts';
import type { SimMember } from './world/sim-member.ts';
import { type TraceSink, World } from './world/world.ts';

/** Everything that a run consists of. */
export interface Stage {
  readonly plan: Plan;
  readonly world: World;
  readonly counters: Counters;
  readonly matrix: Matrix;
  readonly oracle: Oracle;
  readonly history: History;
  readonly peers: PeerNetwork;
  readonly clients: ClientNetwork;
  readonly fleet: Fleet;
  /** The fleet's current members. */
  readonly members: readonly SimMember[];
  readonly clerks: readonly ClerkActor[];
  readonly etcdClients: readonly EtcdActor[];
  readonly watchers: readonly WatchActor[];
  readonly holders: readonly HolderActor[];
  /** Null: nobody has to log in. */
  readonly access: AccessCast | null;
  /** The replay of the committed log. */
  readonly replay: Replay;
  /** Called with the phase of a member's incoming snapshot. */
  readonly snapshotWatchers: Set<(id: MemberId, phase: SnapshotPhase) => void>;
  /** Access for an observing clerk that no fault targets. */
  readonly observer: { readonly network: ClientNetwork; readonly endpoints: readonly string[] };
}

/** Builds the stage for a plan, without running anything. */
export function setStage(
  plan: Plan,
  options: {
    readonly trace: TraceSink | null;
    readonly planted: Planted;
    readonly recording: Recording | null;
    /** Default: the one that knows all of Raft's promises. Any other allows a second life. */
    readonly oracleOf?: (names: ReadonlyMap<MemberId, string>, counters: Counters) => Oracle;
  },
): Stage {
  const { trace, planted, recording } = options;
  const world = new World(plan.seed, trace);
  const counters = new Counters();
  const matrix = new Matrix();
  const hosts = Array.from({ length: plan.members }, (_, i) => `m${i + 1}`);
  const names = new Map(hosts.slice(0, plan.founders).map((name, i) => [BigInt(i + 1), name]));
  const oracle = options.oracleOf?.(names, counters) ?? new Oracle(names, counters);
  const peers = new PeerNetwork({ world, members: names, quality: plan.peers, counters });
  listen(peers, { world, oracle, counters, matrix });
  const clients: ClientNetwork = new ClientNetwork({
    world,
    counters,
    quality: plan.clients,
    limits: plan.streamLimits,
    onCall: (call) => matrix.add(call),
    hosts: () => hosts,
    doors: (host, place) => seenFrom(access, place, fleet.doorAt(host)),
    ...(plan.access && { renew: (place: string) => access?.callers.renew(place) === true }),
  });
  const config = configOf(plan, [...names.keys()]);
  const shared = { world, oracle, counters, planted, recording, skewMax: plan.skewMax };
  const snapshotWatchers: Stage['snapshotWatchers'] = new Set();
  const fleet: Fleet = new Fleet(names, {
    ...shared,
    network: peers,
    ports: new PeerPorts(world, peers),
    clients,
    names,
    hosts,
    config,
    mayFoundAgain: options.oracleOf !== undefined,
    disk: plan.disk,
    segmentBytes: plan.segmentBytes,
    keepsCommandsWhole: plan.keepsCommandsWhole,
    kvLimits: plan.kvLimits,
    preferences: plan.preferences,
    onSnapshot: (id, phase) => {
      for (const watch of snapshotWatchers) watch(id, phase);
    },
    onDied: (process) => clients.memberDied(process),
  });
  countChanges({ oracle, counters, peers, members: fleet.members });
  const history = new History(world, recording);
  const replay = new Replay(counters);
  const access = accessCast(plan, { world, network: clients, replay, counters, hosts });
  execute(replay, { plan, world, oracle, counters, access });
  const observer = { network: clients, endpoints: hosts.map((name) => `${name}:1`) };
  const endpoints = plan.isBalanced === true ? BALANCER : observer.endpoints;
  const ofClerks = { ...shared, network: clients, history, replay, endpoints };
  const traits = { usersChange: plan.access !== null, fitsLongKeys: fitsLongKeys(plan) };
  const clerks = plan.clerks.map((clerk) => new ClerkActor(clerk, { ...ofClerks, ...traits }));
  const etcdClients = plan.etcdClients.map(
    (client) => new EtcdActor(client, { ...shared, network: clients, history, replay, hosts }),
  );
  const watchers = watchersOf(plan, { ...shared, network: clients, replay, endpoints });
  const holders = holdersOf(plan, { ...shared, network: clients, replay, endpoints });
  snapshotWatchers.add((id, phase) =>
    tellOfInstall(watchers, { host: names.get(id) ?? '', phase }),
  );
  return {
    plan,
    world,
    counters,
    matrix,
    oracle,
    history,
    replay,
    peers,
    clients,
    fleet,
    members: fleet.members,
    snapshotWatchers,
    clerks,
    etcdClients,
    watchers,
    holders,
    access,
    observer,
  };
}

/** Reports peer messages to the observers. */
function listen(
  peers: PeerNetwork,
  { world, oracle, counters, matrix }: Pick<Stage, 'world' | 'oracle' | 'counters' | 'matrix'>,
): void {
  oracle.leaderWatchers.add((id, term) => oracle.checkVotes(id, term));
  peers.onSend = (from, message) => {
    matrix.add(message.type);
    world.guard(() => oracle.sending(from, message));
  };
  peers.onSendBulk = (message) => {
    matrix.add(message.type);
    if (message.type === 'forward') counters.add('sometimes: command forwarded');
  };
}

/** Executes committed entries in three more ways. All must match the members' state. */
function execute(
  replay: Replay,
  stage: Pick<Stage, 'plan' | 'world' | 'oracle' | 'counters' | 'access'>,
): void {
  const { plan, world, oracle, counters, access } = stage;
  const { first } = oracle;
  const stream = world.stream('twins');
  const onAnswers = access?.judge.entry.bind(access.judge) ?? null;
  const twins = new Twins({ stream, counters, replay, first, onAnswers, limits: plan.kvLimits });
  oracle.commitWatchers.add((entry) => {
    replay.apply(entry);
    twins.apply(entry);
    oracle.expectState(entry.index, twins.stateHash);
  });
}

function holdersOf(
  { holders }: Plan,
  parts: Omit<HolderParts, 'judge'> & Pick<Stage, 'oracle' | 'counters'>,
): HolderActor[] {
  const judge = new LeaseJudge(parts);
  return holders.map((holder) => new HolderActor(holder, { ...parts, judge }));
}

function watchersOf({ watchers }: Plan, parts: Omit<WatchParts, 'places'>): WatchActor[] {
  const places: WatchPlace[] = [];
  return watchers.map((watcher) => new WatchActor(watcher, { ...parts, places }));
}

function tellOfInstall(
  watchers: readonly WatchActor[],
  { host, phase }: { host: string; phase: SnapshotPhase },
): void {
  if (phase !== 'installing') return;
  for (const watcher of watchers) watcher.memberInstalls(host);
}

/** The configuration shared by all members. */
function configOf(plan: Plan, voters: readonly MemberId[]): MemberParts['config'] {
  return {
    clusterId: 0x51n,
    mayCreateLog: true,
    founding: { rule: plan.founding, founders: [] },
    confState: {
      voters,
      outgoingVoters: [],
      learners: [],
      learnersNext: [],
      autoLeave: false,
    },
    timing: plan.timing,
    compaction: plan.compaction,
    quotaBytes: plan.quotaBytes ?? 0,
    ...plan.space,
  };
}

/** Counts committed membership changes and the conditions under which they commit. */
function countChanges({
  oracle,
  counters,
  peers,
  members,
}: Pick<Stage, 'oracle' | 'counters' | 'peers' | 'members'>): void {
  const roles = new Map<MemberId, MemberRole>();
  const circumstances: readonly [string, (member: SimMember) => boolean][] = [
    ['one was down', ({ state }) => state === 'down'],
    ['one was cut off', ({ id }) => peers.isCutOff(id)],
    ['one had lost its disk', ({ isHealthy }) => !isHealthy],
    ['one received a snapshot', ({ isReceiving }) => isReceiving],
  ];
  oracle.commitWatchers.add((entry) => {
    const change = changeIn(entry, roles);
    if (change === null) return;
    counters.add(`sometimes: ${change}`);
    for (const [words, holds] of circumstances) {
      if (members.some(holds)) counters.add(`sometimes: members changed while ${words}`);
    }
  });
}

/** Describes an entry's membership change, or null if there is none worth counting. */
function changeIn(entry: Entry, roles: Map<MemberId, MemberRole>): string | null {
  if (entry.kind !== 'confChange' || entry.change.type === 'leaveJoint') return null;
  const { change } = entry;
  const command = change.context.length === 0 ? null : decodeMemberCommand(change.context);
  const member = command?.type === 'put' ? command.member : null;
  const before = member === null ? undefined : roles.get(member.memberId);
  if (member !== null) roles.set(member.memberId, member.role);
  if (change.type === 'enterJoint') return 'member replaced';
  if (change.change.action === 'remove') return 'member removed';
  if (change.change.action === 'addLearner') {
    return member?.role === 'learner' ? 'learner added' : 'member added';
  }
  return before === 'learner' ? 'learner promoted' : 'new member got its vote';
}
