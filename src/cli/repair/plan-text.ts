import { advise, sentence } from '../../advice/index.ts';
import { unreachable } from '../../lib/index.ts';
import {
  isAhead,
  isSameLife,
  type Obstacle,
  type RepairAction,
  type RepairChoice,
  type RepairFacts,
  type RepairPlan,
  type RunningPeer,
} from '../../server/internal.ts';
import { REVISIONS, type RevisionChange } from '../admin/new-revision.ts';
import { oneLine } from '../exit.ts';
import { quotedHere } from '../shell-words.ts';
import { endText, flawsOf } from './copies-text.ts';

/** All that the texts depend on. */
export interface Telling {
  readonly facts: RepairFacts;
  readonly choice: RepairChoice;
  readonly revision: RevisionChange;
  readonly archive: string | undefined;
  /** The member's settings have `--join`. */
  readonly mayJoin: boolean;
}

const KEPT = 'in a folder before-repair-TIME of the data directory';

/** Describes the situation, the plan, and the writes that it would lose. */
export function planText(plan: RepairPlan, telling: Telling): string {
  const { own } = telling.facts;
  switch (plan.type) {
    case 'nothing':
      return own.type === 'running'
        ? 'Nothing needs a repair: this member runs in a majority.\n'
        : 'Nothing needs a repair. Start this member; it mends the rest by itself.\n';
    case 'blocked':
      return section('Nothing was changed', obstacleLines(plan.obstacle, plan.names, telling));
    case 'unmark':
      return [
        section('What happened', ['This member took its state for damaged, and no majority runs.']),
        section('Plan', ['Use the state again, because all its rows are intact now.']),
        section('What would be lost', ['Nothing.']),
      ].join('');
    case 'refill':
      return refillText(plan.source, telling);
    case 'recover':
    case 'restore':
      return newLifeText(plan.type === 'restore' ? plan.path : null, telling);
    default:
      return unreachable(plan);
  }
}

function obstacleLines(obstacle: Obstacle, list: readonly string[], telling: Telling): string[] {
  const { facts, choice } = telling;
  const names = list.join(', ');
  const own = `--from ${quotedHere(facts.name)}`;
  const ifOwn = (line: string): string[] =>
    facts.own.type === 'copy' && !facts.own.copy.isRemoved ? [line] : [];
  const lines: Record<Obstacle, readonly string[]> = {
    running: ['This member runs. Stop it, and run this command again.'],
    copy: [
      `${facts.name} runs, but not with this directory. Check --data-dir and the other settings.`,
      ...ifOwn(`If this is a copy that should become a cluster of its own, add ${own}.`),
    ],
    stopOthers: [
      ...(choice.restore === undefined
        ? []
        : [
            `Only one member is restored. To join ${list[0]}, give ` +
              `--from ${quotedHere(list[0] ?? '')} in place of --restore.`,
          ]),
      `These members would go on with other data: ${names}. To give those up, stop them first.`,
      ...(choice.from === facts.name
        ? ["For a drill on a copy, use 'quorate recover' instead."]
        : []),
    ],
    newerElsewhere: [
      `${names} has newer data: ${advise('repair', { name: names })}.`,
      ...silentLines(facts),
      ...ifOwn(`If those data prove unusable, run this command again with ${own}.`),
    ],
    choose: [
      'The copies have different histories, which cannot be merged. Choose the one to keep.',
      ...list.map((name) => `For that of ${name}, add --from ${quotedHere(name)}.`),
      ...facts.files.flatMap(({ source, path, content }) => {
        if (typeof content === 'string') return [];
        if (source === 'saved') return `For the saved state, add --restore ${quotedHere(path)}.`;
        return "For the backup, give --restore the file that 'quorate backup snapshot' writes.";
      }),
      ...ifOwn(`For this directory, add ${own}, or just start it if it belongs to a majority.`),
    ],
    unclear: [
      `It is unknown what these members hold: ${names}. Check that this command has the member's ` +
        'TLS settings. If they are right, stop those members, and compare a dry run on each.',
      "If other programs have those ports, use 'quorate recover' or 'quorate snapshot restore'.",
    ],
    notServing: [
      `No majority runs with a member named '${choice.from}'. To go on with its data, run ` +
        'this command on its machine first, and start it.',
    ],
    notLeader: [
      `Only the leader refills a member. Run 'quorate move-leader ${quotedHere(names)}' first.`,
    ],
    notUsable: [
      'This directory has no usable data. Give --backup or --restore, or choose another.',
    ],
    noCopy: [
      'No usable copy was found. Run this command on a machine that has one, or give --backup ' +
        'ARCHIVE or --restore FILE.',
      ...silentLines(facts),
    ],
  };
  return [...lines[obstacle]];
}

function refillText({ name, report, known }: RunningPeer, { facts, choice }: Telling): string {
  const { own } = facts;
  const copy = own.type === 'copy' ? own.copy : null;
  const isApart = copy !== null && !isSameLife(copy.cluster, report.cluster);
  const isListed = known.members.some(({ memberId }) => memberId === copy?.memberId);
  const flaws = [
    ...(isApart ? ['it belongs to another life of the cluster'] : []),
    ...(copy === null ? ['it has no usable data'] : flawsOf(copy)),
    ...(copy !== null && !isApart && !isListed && !copy.isRemoved ? ['it was replaced'] : []),
  ];
  const other = choice.from === undefined ? 'it is older than a saved state' : 'you chose them';
  const mayLose = isApart || copy?.finding === 'diverged' || choice.from !== undefined;
  return [
    section('What happened', [
      `${name} runs in a majority. This member needs their data, because ${flaws[0] ?? other}.`,
    ]),
    section('Plan', [
      ...(own.type === 'empty' ? [] : [`Keep the present data ${KEPT}.`]),
      'Empty the directory, so that the next start fetches the data of that majority.',
    ]),
    section('What would be lost', [
      mayLose && copy !== null
        ? 'The cluster will lack the writes that only this member holds. They stay in that folder.'
        : 'Nothing that the majority has.',
    ]),
  ].join('');
}

/** `path`: the snapshot that continues; null for the directory. */
function newLifeText(path: string | null, telling: Telling): string {
  const { facts, choice, revision, archive } = telling;
  const { own, name, self } = facts;
  const file = facts.files.find((each) => each.path === path);
  const source = file?.source === 'backup' ? `the backup ${archive}` : (path ?? 'this directory');
  const isCopy = self?.answer.type === 'report';
  const isChosen = choice.from !== undefined || choice.restore !== undefined;
  let happened = `No majority can start with intact data. The newest copy found is ${source}.`;
  if (isCopy) happened = `${name} runs elsewhere, so this directory is a copy.`;
  else if (isChosen) happened = `You have chosen ${source}.`;
  const plan = [
    ...(own.type === 'empty' ? [] : [`Keep the present data ${KEPT}.`]),
    `Make ${name} a cluster of one, with the data of ${source}.`,
    ...REVISIONS[revision],
  ];
  return [
    section('What happened', [happened]),
    section('Plan', plan),
    section(
      'What would be lost',
      isCopy ? ['Nothing: the original goes on.'] : lossesOf(path, telling),
    ),
  ].join('');
}

function lossesOf(path: string | null, { facts, archive, choice }: Telling): string[] {
  const { own, peers, files } = facts;
  const { content } = files.find((each) => each.path === path) ?? {};
  const kept = path === null && own.type === 'copy' ? own.copy : content;
  if (typeof kept !== 'object') {
    return ['The cluster will lack every write after the snapshot.'];
  }
  const ends = [
    ...(own.type === 'copy' ? [{ name: 'This directory', end: own.copy.end }] : []),
    ...(own.type === 'unreadable' ? [{ name: "this member's log", end: own.end }] : []),
    ...peers.flatMap(({ name, answer }) =>
      answer.type === 'report' ? { ...answer.report, name } : [],
    ),
    ...files.flatMap(({ path: name, content }) =>
      typeof content === 'object' ? { ...content, name } : [],
    ),
  ];
  const lacksBackup = own.type === 'copy' && own.copy.expectsBackup && archive === undefined;
  return [
    `Any write that was acknowledged after ${endText(kept.end)}.`,
    ...ends.flatMap(({ name, end }) =>
      end !== null && isAhead(end, kept.end) ? `${name} reaches further, to ${endText(end)}.` : [],
    ),
    ...files.flatMap(({ path: name, content }) =>
      typeof content === 'string' ? `${name} may have held more, but cannot be read.` : [],
    ),
    ...(lacksBackup && (choice.from ?? choice.restore) === undefined
      ? ['This cluster has a continuous backup, which may be newer: add --backup ARCHIVE.']
      : []),
    ...(choice.restore === undefined ? silentLines(facts) : []),
  ];
}

function silentLines({ peers }: RepairFacts): string[] {
  const names = peers.flatMap(({ name, answer }) => (answer.type === 'report' ? [] : name));
  if (names.length === 0) return [];
  return [
    `These members may hold newer data: ${names.join(', ')}. If their disks still exist, start ` +
      "them instead, or compare 'quorate repair --dry-run' on their machines.",
  ];
}

/** The operator's next steps. `kept`: the paths of earlier data. */
export function doneText(action: RepairAction, kept: readonly string[], telling: Telling): string {
  const keeping = kept.map((path) => `Earlier data are in ${path}. Delete that when all is well.`);
  return `\n${section('Done', [...keeping, ...nextSteps(action, telling)])}`;
}

function nextSteps(action: RepairAction, { facts, mayJoin }: Telling): string[] {
  if (action.type === 'unmark') {
    return ["Start this member. If no leader is elected, run 'quorate repair' on another machine."];
  }
  if (action.type === 'refill') {
    const { members } = action.source.known;
    const others = members.filter(({ name }) => name !== facts.name);
    const url = others.flatMap(({ clientUrls }) => clientUrls.slice(0, 1)).join(',') || 'URL';
    return [mayJoin ? 'Start this member.' : sentence(advise('addJoin', { url }))];
  }
  if (facts.self?.answer.type === 'report') {
    return ["Start this member at addresses of its own, without the original's --join."];
  }
  const names = facts.peers.map(({ name }) => name).join(', ');
  if (names === '') return ['Start this member.'];
  const joining = advise('dropLife', { names, name: quotedHere(facts.name) });
  if (facts.self?.answer.type === 'unclear') {
    return [
      `Another process has this member's address. If this is a copy, leave ${names} alone, and ` +
        "start it at addresses of its own, without the original's --join.",
    ];
  }
  return ['Start this member.', `Then ${joining}. They join it with empty directories.`];
}

function section(title: string, lines: readonly string[]): string {
  return `${title}:\n${lines.map((line) => `  ${oneLine(line)}\n`).join('')}`;
}
