import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { quoted } from '../client-command.ts';
import { usageError } from '../exit.ts';
import { readConfigFile } from '../serve/config-file.ts';
import { openAuthorities } from './certificates.ts';
import { type ClusterPlan, configText, MEMBER_FILES } from './config-text.ts';
import { addFiles } from './directory.ts';
import { memberFiles } from './make-files.ts';
import { copying } from './report.ts';

/**
 * Makes the files of members that are not there yet. They join the running cluster.
 * @returns what to do next, in lines; none when all members are there
 * @throws CliError when the cluster cannot have more, or a file cannot be read or written.
 */
export async function addMembers(
  directory: string,
  { members, clientPort, peerPort }: Omit<ClusterPlan, 'token' | 'dataDir'>,
  places: { readonly files: string; readonly data: string },
): Promise<readonly string[]> {
  const names = await readdir(directory);
  const added = members.filter(({ name }) => !names.includes(name));
  if (added.length === 0) return [];
  const urls = await clientUrlsIn(directory, names);
  if (urls.some((url) => url.startsWith('https://localhost:'))) {
    const said = 'is a cluster for one machine, which others cannot reach';
    throw usageError(`--host: ${quoted(directory)} ${said}: name another directory`);
  }
  const authorities = await openAuthorities(directory);
  const plan = { clientPort, peerPort, dataDir: places.data, join: urls };
  const config = join(places.files, MEMBER_FILES.config);
  const starts: string[] = [];
  for (const member of added) {
    const text = configText(member, plan, places.files);
    await addFiles(directory, await memberFiles(member, text, authorities));
    const start = `quorate serve --config-file ${quoted(config)}`;
    starts.push(`  ${start} --join-user root --join-password-file FILE    # on ${member.hosts[0]}`);
  }
  return [
    ...copying(directory, added, () => places.files),
    'Start one after the other. FILE holds the password of root, and is needed only once:',
    '',
    ...starts,
  ];
}

/** Where clients reach the members that were prepared. */
async function clientUrlsIn(directory: string, names: readonly string[]): Promise<string[]> {
  const urls: string[] = [];
  for (const name of names) {
    if (!(await filesIn(directory, name)).includes(MEMBER_FILES.config)) continue;
    const { values } = await readConfigFile(join(directory, name, MEMBER_FILES.config));
    urls.push(...(values.get('advertise-client-urls')?.text.split(',') ?? []));
  }
  return urls;
}

async function filesIn(directory: string, name: string): Promise<readonly string[]> {
  try {
    return await readdir(join(directory, name));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOTDIR') return [];
    throw error;
  }
}
