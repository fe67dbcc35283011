import { execFileSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { parse } from 'yaml';
import { checkOptions } from '../../server/internal.ts';
import { CliError, EXIT } from '../exit.ts';
import { checkUserNames } from '../init/certificates.ts';
import { MEMBER_FILES } from '../init/config-text.ts';
import { run } from '../program.ts';
import { readConfigFile } from '../serve/config-file.ts';
import { serverOptions } from '../serve/server-options.ts';
import { readSettings } from '../serve-settings.ts';
import { TestHost } from '../testing/host.ts';

let root: string;
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'quorate-init-'));
});
afterEach(() => rmSync(root, { recursive: true }));

async function init(...args: string[]) {
  const host = new TestHost();
  const code = await run(['init', ...args], host);
  return { code, output: host.output, errors: host.errors.join('\n') };
}

/** All files below a directory, with what they hold. */
function contents(directory: string): Record<string, string> {
  const paths = readdirSync(directory, { recursive: true, encoding: 'utf8' }).toSorted();
  const files = paths.filter((path) => statSync(join(directory, path)).isFile());
  return Object.fromEntries(
    files.map((path) => [path, readFileSync(join(directory, path), 'utf8')]),
  );
}

async function optionsIn(file: string) {
  const read = readSettings({ flags: {}, environment: {}, file: await readConfigFile(file) });
  expect([read.problems, read.warnings]).toEqual([[], []]);
  return serverOptions(read.settings);
}

test('everything is for the owner alone, and the configuration starts a member', async () => {
  const directory = join(root, 'my cluster');
  const { code, errors } = await init(directory);
  expect([code, errors]).toEqual([EXIT.ok, '']);
  const paths = readdirSync(directory, { recursive: true, encoding: 'utf8' });
  expect(paths.length).toBe(18);
  const { 'prometheus.yml': scraping, 'prometheus-rules.yaml': rules } = contents(directory);
  const manual = readFileSync(
    new URL('../../../docs/manual/OPERATING.md', import.meta.url),
    'utf8',
  );
  const shownSettings = /```yaml\n([^`]*scrape_configs[^`]*)```/.exec(manual)?.[1] ?? '';
  const forThisCluster = shownSettings.replace(/targets: .*/, "targets: ['localhost:2379']");
  expect(parse(scraping ?? '')).toEqual(parse(forThisCluster));
  expect(rules).toContain('QuorateAllMembersDown');
  const shown = execFileSync('sh', ['-c', '. ./root.env; printenv QUORATE_KEY'], {
    cwd: directory,
  });
  expect(String(shown)).toBe(`${join(directory, 'root.key')}\n`);
  for (const path of ['.', ...paths]) {
    const stat = statSync(join(directory, path));
    expect((stat.mode & 0o777).toString(8), path).toBe(stat.isDirectory() ? '700' : '600');
  }
  const options = await optionsIn(join(directory, 'localhost', 'quorate.yaml'));
  expect(await checkOptions(options)).toEqual([]);
  expect(options).toMatchObject({
    listenClientUrls: ['https://localhost:2379'],
    dataDir: join(directory, 'localhost', 'data'),
    clientTls: { certOptional: true },
  });
});

test('the password is printed once and kept nowhere', async () => {
  const directory = join(root, 'c');
  const { output } = await init(directory);
  const password = /only now: +([A-Za-z0-9]{24})\n/.exec(output)?.[1] ?? 'none';
  expect(output.split(password).length).toBe(2);
  expect(JSON.stringify(contents(directory))).not.toContain(password);
});

test('a second run changes nothing and says so in one line', async () => {
  const directory = join(root, 'c');
  await init(directory, '--host', 'a.example');
  const before = contents(directory);
  const again = await init(directory, '--host', 'a.example');
  expect(again).toMatchObject({ code: EXIT.ok, errors: '' });
  expect(again.output).toMatch(/^\S+ was prepared before: nothing was changed\n$/);
  expect(contents(directory)).toEqual(before);
});

test('each member has certificates for its own hosts, and knows the others', async () => {
  const directory = join(root, 'c');
  const hosts = ['DB1.example,10.0.0.1', '[fd00:0::2]', 'bücher.example'];
  const { output } = await init(directory, ...hosts.flatMap((host) => ['--host', host]));
  const names = ['db1.example', 'fd00--2', 'xn--bcher-kva.example'];
  const certificate = (file: string) =>
    new X509Certificate(readFileSync(join(directory, file))).subjectAltName;
  expect(certificate(`${names[0]}/peer-port.crt`)).toBe('DNS:db1.example, IP Address:10.0.0.1');
  expect(certificate(`${names[1]}/peer-port.crt`)).toBe('IP Address:FD00:0:0:0:0:0:0:2');
  expect(certificate(`${names[2]}/client-port.crt`)).toContain('IP Address:127.0.0.1');
  const members = await Promise.all(
    names.map((name) => optionsIn(join(directory, name, 'quorate.yaml'))),
  );
  expect(members[0]).toMatchObject({
    name: 'db1.example',
    dataDir: '/var/lib/quorate',
    listenPeerUrls: ['https://10.0.0.1:2380'],
    advertiseClientUrls: ['https://db1.example:2379'],
    initialCluster: [
      { name: 'db1.example', peerUrls: ['https://db1.example:2380'] },
      { name: 'fd00--2', peerUrls: ['https://[fd00::2]:2380'] },
      { name: 'xn--bcher-kva.example', peerUrls: ['https://xn--bcher-kva.example:2380'] },
    ],
    peerTls: { certFile: '/etc/quorate/peer-port.crt' },
  });
  expect(members[2]?.listenClientUrls).toEqual(['https://[::]:2379']);
  for (const member of members) {
    expect(member.initialCluster).toEqual(members[0]?.initialCluster);
    expect(member.initialClusterToken).toBe(members[0]?.initialClusterToken);
  }
  expect(output).toContain('quorate serve --config-file /etc/quorate/quorate.yaml    # on fd00::2');
});

test.each([
  [
    ['--host', 'https://a.example:2379'],
    /^error: --host: 'https.*' is a URL: write the host alone$/,
  ],
  [['--host', 'a.example:2379'], /has a port: write the host alone, and --client-port$/],
  [['--host', 'a,,b'], /^error: --host: 'a,,b' holds an empty name$/],
  [['--host', 'a b'], /is neither a host name nor an IP address$/],
  [['--host', '10.0.0'], /is neither a host name nor an IP address$/],
  [['--host', 'a', '--host', 'b,A'], /^error: --host: 'a' appears twice/],
  [['--client-port', '70000'], /^error: --client-port: '70000' is not a port/],
  [['--peer-port', '2379'], /^error: --peer-port: 2379 is the client port/],
  [['--data-dir', ''], /^error: --data-dir: is empty/],
])('%j is refused in one line, and nothing is written', async (args, line) => {
  const refused = await init(join(root, 'c'), ...args);
  expect(refused).toMatchObject({ code: EXIT.usage, output: '' });
  expect(refused.errors).toMatch(line);
  expect(readdirSync(root)).toEqual([]);
});

test('a later run makes files for further members, which join the cluster', async () => {
  const directory = join(root, 'c');
  await init(directory, '--host', 'a.example', '--host', 'b.example');
  const before = contents(directory);
  const { code, output } = await init(directory, '--host', 'b.example', '--host', 'd.example');
  expect(code).toBe(EXIT.ok);
  expect(output).toMatch(/serve --config-file \/etc\/quorate\/quorate.yaml +# on d.example/);
  expect(contents(directory)).toMatchObject(before);
  const options = await optionsIn(join(directory, 'd.example', 'quorate.yaml'));
  expect(options).toMatchObject({
    name: 'd.example',
    join: ['https://a.example:2379', 'https://b.example:2379'],
    founding: 'never',
  });
  expect(options).not.toHaveProperty('initialRootHashFile');
  const alone = join(root, 'alone');
  await init(alone);
  expect((await init(alone, '--host', 'b.example')).errors).toMatch(/is a cluster for one machine/);
});

test('a further member gets the ports and paths of the earlier ones', async () => {
  const directory = join(root, 'c');
  const flags = '--client-port 7 --peer-port 8 --install-dir /opt/q --data-dir /srv/q'.split(' ');
  await init(directory, '--host', 'a.example', '--host', 'b.example', ...flags);
  await init(directory, '--host', 'd.example', '--peer-port', '9');
  expect(await optionsIn(join(directory, 'd.example', 'quorate.yaml'))).toMatchObject({
    dataDir: '/srv/q',
    advertiseClientUrls: ['https://d.example:7'],
    initialAdvertisePeerUrls: ['https://d.example:9'],
    clientTls: { certFile: '/opt/q/client-port.crt' },
  });
});

test('preferred leaders are named by any host, and a further member inherits them', async () => {
  const directory = join(root, 'c');
  const listAt = async (name: string) =>
    (await optionsIn(join(directory, name, 'quorate.yaml'))).preferredLeaders;
  const hosts = ['--host', 'a.example,10.0.0.1', '--host', 'b.example', '--host', 'c.example'];
  expect(await init(directory, ...hosts, '--preferred-leaders', 'x.example')).toMatchObject({
    code: EXIT.usage,
    errors: expect.stringContaining("'x.example' is not a member: choose from a.example, b."),
  });
  await init(directory, ...hosts, '--preferred-leaders', '10.0.0.1, b.example');
  await init(directory, '--host', 'd.example');
  for (const name of ['c.example', 'd.example']) {
    expect(await listAt(name)).toEqual(['a.example', 'b.example']);
  }
  const later = await init(directory, '--host', 'e.example', '--preferred-leaders', 'e.example');
  expect(later.output).toMatch(/were not changed.*\n\n {2}preferred-leaders: "e.example"\n/);
  expect(await listAt('e.example')).toEqual(['e.example']);
  expect(await listAt('a.example')).toEqual(['a.example', 'b.example']);
});

test('users get certificates in the first run or in a later one', async () => {
  const directory = join(root, 'c');
  await init(directory, '--user', 'ann');
  const before = contents(directory);
  const { code, output } = await init(directory, '--user', 'bob smith', '--user', 'ann');
  expect(code).toBe(EXIT.ok);
  expect(output).toMatch(
    /^users\/bob smith.crt .* for the user bob smith\n.*ann.crt is there already/,
  );
  const after = contents(directory);
  expect(Object.keys(after).length - Object.keys(before).length).toBe(2);
  expect(after).toMatchObject(before);
  const certificate = new X509Certificate(after['users/bob smith.crt'] ?? '');
  expect(certificate.subject).toBe('CN=bob smith');
  expect(certificate.verify(new X509Certificate(before['ca.crt'] ?? '').publicKey)).toBe(true);
  expect((await init(directory, '--user', '../x')).code).toBe(EXIT.usage);
});

test('--renew replaces all certificates by new ones for the same owners', async () => {
  const directory = join(root, 'c');
  await init(directory, '--host', 'a.example,10.0.0.1', '--user', 'ann');
  const before = contents(directory);
  expect((await init(directory, '--renew')).output).toMatch(
    /^a.example\/client-port\na.example\/peer-port\nroot\nusers\/ann\n/,
  );
  const after = contents(directory);
  expect(Object.keys(after)).toEqual(Object.keys(before));
  const changed = Object.keys(after).filter((path) => after[path] !== before[path]);
  expect(changed.length).toBe(8);
  for (const path of changed.filter((each) => each.endsWith('.crt'))) {
    const [old, young] = [before, after].map((texts) => new X509Certificate(texts[path] ?? ''));
    const words = (each?: X509Certificate) => [each?.subject, each?.subjectAltName, each?.keyUsage];
    expect(words(young), path).toEqual(words(old));
    expect(young?.issuer, path).toBe(old?.issuer);
    expect(young?.serialNumber, path).not.toBe(old?.serialNumber);
  }
  expect((await init(join(root, 'new'), '--renew')).errors).toMatch(/holds no certificates$/);
});

/** Makes certificates for the users and renews them twice. */
async function expectRenewed(directory: string, names: readonly string[]): Promise<void> {
  const read = (name: string) => {
    const file = join(directory, 'users', `${name}.crt`);
    return new X509Certificate(readFileSync(file)).toLegacyObject();
  };
  expect((await init(directory, ...names.map((name) => `--user=${name}`))).errors).toBe('');
  for (let renewal = 0; renewal < 2; renewal++) {
    const before = names.map((name) => read(name).serialNumber);
    expect((await init(directory, '--renew')).errors).toBe('');
    expect(names.map((name) => read(name).subject.CN)).toEqual(names);
    expect(names.filter((name) => before.includes(read(name).serialNumber))).toEqual([]);
  }
}

test('--renew keeps names with characters that a distinguished name escapes', async () => {
  const names = ['ann+ci@example.com', 'Doe, Jane', ' #a ', '#"<b>";', 'CN=c', 'zwölf 🐘'];
  await expectRenewed(join(root, 'c'), names);
});

test('--renew takes no user for an authority, and renews no authority', async () => {
  const directory = join(root, 'c');
  await init(directory);
  // The key of an authority makes no difference, whatever its files are called.
  const before = contents(directory);
  writeFileSync(join(directory, 'copy.crt'), before['ca.crt'] ?? '');
  writeFileSync(join(directory, 'copy.key'), before['ca.key'] ?? '');
  await expectRenewed(directory, ['shop-ca', 'ca', 'peer-ca', 'ca.crt']);
  const after = contents(directory);
  for (const file of ['ca.crt', 'ca.key', 'peer-ca.crt', 'peer-ca.key', 'localhost/ca.crt']) {
    expect(after[file], file).toBe(before[file]);
  }
  expect(after['copy.crt']).toBe(before['ca.crt']);
});

test('every name that --user accepts survives --renew', async () => {
  const unit = fc.oneof(
    fc.constantFrom(...' ,+"<>;#=.', '-ca', '.crt'),
    fc.string({ unit: 'grapheme', minLength: 1, maxLength: 1 }),
  );
  const name = fc.string({ unit, minLength: 1, maxLength: 24 }).filter((text) => {
    try {
      checkUserNames([text]);
      return true;
    } catch (error) {
      if (error instanceof CliError) return false;
      throw error;
    }
  });
  const lists = fc.uniqueArray(name, { minLength: 10, maxLength: 10 });
  const property = fc.property(lists, async (names) => {
    await expectRenewed(mkdtempSync(join(root, 'c')), names);
  });
  await fc.assert(property, { numRuns: 5, endOnFailure: true });
});

test('a directory with other files is left alone, an empty one is taken', async () => {
  const [full, empty] = [join(root, 'full'), join(root, 'empty')];
  mkdirSync(full);
  mkdirSync(empty, { mode: 0o755 });
  writeFileSync(join(full, 'letter.txt'), 'dear');
  expect((await init(full)).errors).toMatch(/holds other files: name a new or an empty directory$/);
  expect(readdirSync(full)).toEqual(['letter.txt']);
  expect((await init(empty)).code).toBe(EXIT.ok);
  expect(statSync(empty).mode & 0o777).toBe(0o700);
});

test('the client ports of all members answer to a balancer, also to a later one', async () => {
  const directory = join(root, 'cluster');
  const namesIn = (path: string) =>
    new X509Certificate(readFileSync(join(directory, path))).subjectAltName;
  const first = [directory, '--host', 'a', '--host', 'b', '--balancer', 'KV.example,fd00::9'];
  expect((await init(...first)).code).toBe(EXIT.ok);
  expect((await init(...first)).output).toContain('nothing was changed');
  expect((await init(directory, '--balancer', '10.0.0.9')).errors).toContain('add --renew');
  await init(directory, '--balancer', '10.0.0.9', '--renew');
  await init(directory, '--host', 'c');
  for (const name of 'abc') {
    expect(namesIn(join(name, MEMBER_FILES.clientCert))).toMatch(/kv\.example.*FD00.*10\.0\.0\.9$/);
    expect(namesIn(join(name, MEMBER_FILES.peerCert))).toBe(`DNS:${name}`);
  }
  expect(namesIn('root.crt')).toBeUndefined();
});
