import { join } from 'node:path';
import { quoted } from '../client-command.ts';
import { type ClusterPlan, MEMBER_FILES, urlOf } from './config-text.ts';
import { CLUSTER_FILES, type MadeFiles } from './make-files.ts';
import type { MemberPlan } from './member-plan.ts';

export interface ReportParts {
  readonly directory: string;
  readonly cluster: Omit<ClusterPlan, 'token'>;
  /** Where a member's files will lie on its machine. */
  readonly directoryOf: (member: MemberPlan) => string;
  readonly made: MadeFiles;
}

/** A file for `.` of a shell. Later commands then reach the cluster, and log in as root. */
export function rootEnvText(directory: string, cluster: ReportParts['cluster']): string {
  const variables = {
    ENDPOINTS: endpointsOf(cluster),
    CACERT: join(directory, CLUSTER_FILES.clientCa),
    CERT: join(directory, CLUSTER_FILES.rootCert),
    KEY: join(directory, CLUSTER_FILES.rootKey),
  };
  return Object.entries(variables)
    .map(([name, value]) => `export QUORATE_${name}=${quoted(value)}\n`)
    .join('');
}

function endpointsOf({ members, clientPort }: ReportParts['cluster']): string {
  return members.map(({ hosts }) => urlOf(hosts[0], clientPort)).join(',');
}

/** The secrets to keep, and the next commands, ready to be copied. */
export function report({ directory, cluster, directoryOf, made }: ReportParts): string {
  const { members } = cluster;
  const file = (name: keyof typeof CLUSTER_FILES): string =>
    quoted(join(directory, CLUSTER_FILES[name]));
  const moved = members.filter((member) => directoryOf(member) !== join(directory, member.name));
  const endpoints = endpointsOf(cluster);
  const call = `quorate put greeting hello --endpoints ${endpoints} --cacert ${file('clientCa')}`;
  const starts = members.map((member) => {
    const config = quoted(join(directoryOf(member), MEMBER_FILES.config));
    const where = moved.length === 0 ? '' : `    # on ${member.hosts[0]}`;
    return `  quorate serve --config-file ${config}${where}`;
  });
  return [
    `Password of the user root, which is shown only now:  ${made.rootPassword}`,
    '',
    `Certificates end on ${day(made.certificatesEndMs)}, their authorities on ` +
      `${day(made.authoritiesEndMs)}.`,
    '',
    `Keep ${file('clientCaKey')} and ${file('peerCaKey')} to yourself:`,
    'their holder can make certificates for every user and member. No member needs them.',
    '',
    ...copying(directory, moved, directoryOf),
    members.length === 1 ? 'Start the member:' : 'Start all members together:',
    '',
    ...starts,
    '',
    'Write something, with the certificate of root or with the password:',
    '',
    `  ${call} --cert ${file('rootCert')} --key ${file('rootKey')}`,
    `  ${call} --user root`,
    '',
    `To leave out these flags, run this in each new shell:  . ${file('rootEnv')}`,
    '',
  ].join('\n');
}

/** The commands that bring the files of members to their machines. */
export function copying(
  directory: string,
  moved: readonly MemberPlan[],
  directoryOf: (member: MemberPlan) => string,
): string[] {
  if (moved.length === 0) return [];
  const copies = moved.map((member) => {
    const host = member.hosts[0].includes(':') ? `[${member.hosts[0]}]` : member.hosts[0];
    const from = quoted(join(directory, member.name));
    return `  scp -rp ${from} ${quoted(`${host}:${directoryOf(member)}`)}`;
  });
  return [
    'Copy the files of each member to its machine, for the user that will run it:',
    '',
    ...copies,
    '',
  ];
}

function day(ms: number): string {
  return new Date(ms).toISOString().slice(0, 10);
}
