import { execFile, spawn } from 'node:child_process';
import {
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, delimiter, dirname, join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { FULL } from '../../src/io/testing/variables.ts';
import { blocksOf, readmeQueue, readmeSimulation } from '../examples/pages.ts';
import { programsOf, RELEASES } from '../released/releases.ts';

/*
 * The package as users get it: installed into an empty folder, where npm resolves every range anew
 * and knows nothing of our lock file and `overrides`.
 */

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const PROGRAM = fileURLToPath(new URL('program.mjs', import.meta.url));
const REQUIRE = fileURLToPath(new URL('require.cjs', import.meta.url));

const ENTRIES = Object.keys(JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')).exports)
  .filter((path) => path !== './package.json')
  .map((path) => `quorate${path.slice(1)}`);

/** Both module systems see the same classes, and a machine's types reach its replica. */
const TYPED_MODULE = `
  import { Clerk } from 'quorate';
  import { startReplica } from 'quorate/replica';
  import { clerk } from './common.cjs';
  export const same: Clerk = clerk;
  const machine = {
    count: 0,
    apply(by: number) { return (this.count += by); },
    save() { return this.count; },
    restore(count: number) { this.count = count; },
  };
  const replica = await startReplica({
    dataDir: 'a',
    members: { a: '127.0.0.1:0' },
    machine,
  });
  export const counts: number[] = [await replica.execute(1), await replica.read((m) => m.count)];
  // @ts-expect-error
  await replica.execute('one');`;

/** The oldest Node that package.json allows, and the current lines. */
const NODE_VERSIONS = ['20.19', '22', '24', '26'];

/** An installation from git compiles the package, perhaps on a busy machine. */
const COMMAND_MS_MAX = 400_000;
const SERVING_MS_MAX = 60_000;

/** Where a command runs, and with which variables. */
interface Place {
  readonly cwd: string;
  readonly env: Readonly<Record<string, string | undefined>>;
}

let directory: string;

beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), 'quorate-install-'));
});

afterAll(() => rmSync(directory, { recursive: true, force: true }));

describe('the packed package, installed on', () => {
  let tarball: string;

  beforeAll(async () => {
    // `npm run release` names the file that it has packed.
    tarball = process.env['QUORATE_TEST_PACKAGE'] ?? '';
    if (tarball !== '') return;
    const pack = ['pack', '--pack-destination', directory, '--json'];
    if (process.env['QUORATE_TEST_BUILT'] !== undefined) pack.push('--ignore-scripts');
    const packed = await run('npm', pack, { cwd: ROOT, env: withoutNpm() });
    tarball = join(directory, String(/"filename": "([^"]+)"/.exec(packed)?.[1]));
  });

  test.concurrent.each(NODE_VERSIONS)('Node %s, works there', async (version) => {
    const place = await placeFor(version, 'packed');
    await install(tarball, place);
    await expectToWork(place);
  });

  test('Node 20 and 24, simulates alike under node:test and vitest', async () => {
    const hashes: string[] = [];
    for (const version of ['20.19', '24']) {
      const place = await placeFor(version, 'simulated');
      // The packages of the folder above serve both.
      if (hashes.length === 0) await install(tarball, { ...place, cwd: dirname(place.cwd) });
      hashes.push(...(await simulatedHashes(place)));
    }
    expect(hashes).toEqual(Array(4).fill(expect.stringMatching(/^[\da-f]{8}$/)));
    expect(new Set(hashes).size).toBe(1);
  });

  test('a server, has the command and the unit where START.md expects them', async () => {
    const prefix = join(directory, 'global');
    const place = { cwd: dirname(tarball), env: { ...withoutNpm(), npm_config_prefix: prefix } };
    const page = blocksOf('docs/manual/START.md', 'sh').join('');
    await run('sh', ['-c', /^npm install --global .*/m.exec(page)?.[0] ?? 'false'], place);
    expect(await run(join(prefix, 'bin', 'quorate'), ['--help'], place)).toContain('snapshot');
    const unit = /^cp (".*")/m.exec(page)?.[1];
    expect(await run('sh', ['-c', `cat ${unit}`], place)).toContain('[Service]');
  });

  describe('any Node,', () => {
    let place: Place;

    beforeAll(async () => {
      place = { cwd: join(directory, 'typed'), env: withoutNpm() };
      mkdirSync(place.cwd);
      await install(tarball, place);
      for (const name of ['etcd3', '@types']) {
        symlinkSync(join(ROOT, 'node_modules', name), join(place.cwd, 'node_modules', name));
      }
    });

    test('has types that fit programs written for each release', async () => {
      const programs = RELEASES.flatMap(({ commit }) =>
        programsOf(commit).map((file) => {
          const text = readFileSync(file, 'utf8');
          const name = `${commit}-${basename(file.pathname)}`;
          return [name, text.replace(/'[./]+src\/(\w+)(?:\/app)?\/index.ts'/g, entryPoint)];
        }),
      );
      expect(await typeErrors(Object.fromEntries(programs), '--module nodenext', place)).toBe('');
    });

    test.each([
      '--module node16',
      // One check of the declarations' own text is enough, and it takes the most time.
      '--module nodenext --skipLibCheck',
      '--module preserve --moduleResolution bundler --skipLibCheck',
    ])('has types of every entry for ES modules and CommonJS with %s', async (flags) => {
      const uses = ENTRIES.map(
        (entry, i) => `import * as entry${i} from '${entry}';
          export const name${i}: keyof typeof entry${i} = Object.keys(entry${i})[0] as any;
          // @ts-expect-error
          entry${i}.missing;`,
      ).join('\n');
      const programs = {
        'common.cts': `${uses}\nexport declare const clerk: import('quorate').Clerk;`,
        'module.mts': `${uses}\n${TYPED_MODULE}`,
      };
      expect(await typeErrors(programs, flags, place)).toBe('');
    });

    test('lets CommonJS require every entry, and loads LMDB only when a member starts', async () => {
      copyFileSync(REQUIRE, join(place.cwd, 'require.cjs'));
      const others = ENTRIES.filter((entry) => entry !== 'quorate/server');
      expect(await run('node', ['require.cjs', ...others], place)).toBe('');
      expect(await run('node', ['require.cjs', 'quorate/server'], place)).not.toContain('lmdb');
      expect(await run('node', ['require.cjs', 'lmdb'], place)).toContain('lmdb');
    });

    test('runs the parts of the command that load on first use', async () => {
      const quorate = (...words: string[]) => run('npx', ['quorate', ...words], place);
      expect(await quorate('--help')).toContain('snapshot');
      await quorate('init', 'secure');
      expect(readdirSync(join(place.cwd, 'secure'))).not.toEqual([]);
      // One bug is planted in the bundle's own process, and one in a copy of the modules.
      for (const bug of ['never heard', 'the step append detaches']) {
        expect(await quorate('sim', '--planted', bug, '--jobs=1')).toContain('1 of 1 bugs found');
      }
    });

    test('has no source maps and no links to them, because it has no sources', () => {
      const dist = join(place.cwd, 'node_modules', 'quorate', 'dist');
      const files = readdirSync(dist, { recursive: true, encoding: 'utf8' });
      const hasLink = (file: string): boolean =>
        /\.m?[jt]s$/.test(file) && readFileSync(join(dist, file)).includes('sourceMappingURL');
      expect(files.filter((file) => file.endsWith('.map') || hasLink(file))).toEqual([]);
    });
  });
});

describe('the repository, installed by its git URL on the oldest Node', () => {
  beforeAll(async () => {
    const [oldest = ''] = NODE_VERSIONS;
    const { env } = await placeFor(oldest, 'cloned');
    const url = `git+${pathToFileURL(ROOT).href.replace(/\/$/, '')}`;
    await install(url, { cwd: join(directory, 'cloned'), env });
  });

  // The same code has already run on each Node, from the packed file.
  test.each(FULL ? NODE_VERSIONS : NODE_VERSIONS.slice(0, 1))(
    'works on Node %s',
    async (version) => {
      await expectToWork(await placeFor(version, 'cloned'));
    },
  );
});

/** Writes the programs, given by file name, and returns the compiler's complaints. */
async function typeErrors(
  programs: Readonly<Record<string, string>>,
  flags: string,
  place: Place,
): Promise<string> {
  for (const [name, text] of Object.entries(programs)) writeFileSync(join(place.cwd, name), text);
  const tsc = join(ROOT, 'node_modules', 'typescript', 'bin', 'tsc');
  const all = `--noEmit --strict --target es2023 --types node ${flags}`.split(' ');
  const ended = run('node', [tsc, ...all, ...Object.keys(programs)], place);
  return await ended.catch((error: Error & { stdout: string }) => error.stdout || error.message);
}

/** Turns the source's index into the name by which a user imports it. */
function entryPoint(_: string, folder: string): string {
  if (folder === 'embed') return "'quorate/replica'";
  return folder === 'client' ? "'quorate'" : `'quorate/${folder}'`;
}

/** An empty folder in `directory/name`, with that version of Node first in the PATH. */
async function placeFor(version: string, name: string): Promise<Place> {
  const cwd = join(directory, name, version);
  mkdirSync(cwd, { recursive: true });
  const outside = { cwd: directory, env: withoutNpm() };
  const find = ['--yes', '-p', `node@${version}`, 'node', '-p', 'process.execPath'];
  const node = (await run('npx', find, outside)).trim();
  const env = { ...outside.env, PATH: `${dirname(node)}${delimiter}${process.env['PATH']}` };
  expect(await run('node', ['--version'], { cwd, env })).toContain(`v${version}.`);
  return { cwd, env };
}

async function install(what: string, place: Place): Promise<void> {
  writeFileSync(join(place.cwd, 'package.json'), '{ "private": true }');
  await run('npm', ['install', what], place);
  const native = nativePackages(place.cwd);
  expect(Object.keys(native)).not.toEqual([]);
  expect(native).toEqual(lockedVersions(Object.keys(native)));
}

async function expectToWork(place: Place): Promise<void> {
  copyFileSync(PROGRAM, join(place.cwd, 'program.mjs'));
  expect(await run('node', ['program.mjs'], place)).toBe('done\n');
  expect(await runLocalCluster(place)).toContain('stopped; the data stays in');
}

/** Runs the README's simulated test under both runners, and returns their trace hashes. */
async function simulatedHashes(place: Place): Promise<string[]> {
  const printing = `
    async function traced(options) {
      console.log('trace', (await simulate(options)).traceHash);
    }`;
  const program = readmeSimulation().replace('await simulate(', 'await traced(') + printing;
  writeFileSync(join(place.cwd, 'node.mjs'), program);
  writeFileSync(join(place.cwd, 'sim.test.mjs'), program.replace("'node:test'", "'vitest'"));
  const vitest = join(ROOT, 'node_modules', 'vitest', 'vitest.mjs');
  const outputs = [
    await run('node', ['--test', 'node.mjs'], place),
    await run('node', [vitest, 'run', `--testTimeout=${COMMAND_MS_MAX}`, '--silent=false'], place),
  ];
  return outputs.map((output) => /trace (\w+)/.exec(output)?.[1] ?? output);
}

/** Runs `npx quorate local`, uses it as its first lines say, stops it, and returns its output. */
async function runLocalCluster(place: Place): Promise<string> {
  const command = ['quorate', 'local', '--base-port', '0'];
  // A process group of its own: a terminal's Ctrl-C reaches npx and all that it started.
  const child = spawn('npx', command, { ...place, detached: true, stdio: 'pipe' });
  const ended = new Promise<void>((resolve) => child.once('close', () => resolve()));
  const stop = (signal: NodeJS.Signals): void => {
    if (child.pid !== undefined && child.exitCode === null) process.kill(-child.pid, signal);
  };
  const timer = setTimeout(() => stop('SIGKILL'), SERVING_MS_MAX);
  let output = '';
  try {
    const endpoint = await new Promise<string>((resolve, reject) => {
      const take = (part: Buffer): void => {
        output += String(part);
        const found = /quorate get greeting --endpoints (\S+)\n/.exec(output)?.[1];
        if (found !== undefined) resolve(found);
      };
      child.stdout.on('data', take);
      child.stderr.on('data', take);
      child.once('close', () => reject(new Error(`npx quorate local ended: ${output}`)));
    });
    const at = ['--endpoints', endpoint];
    await run('npx', ['quorate', 'put', 'greeting', 'hello', ...at], place);
    expect(await run('npx', ['quorate', 'get', 'greeting', ...at], place)).toBe('hello\n');
    writeFileSync(join(place.cwd, 'queue.mjs'), readmeQueue(endpoint));
    expect(await run('node', ['queue.mjs'], place)).toBe('500\n');
  } finally {
    stop('SIGINT');
    await ended;
    clearTimeout(timer);
  }
  return output;
}

/** Versions of the packages with compiled code in them, by their paths in `folder`. */
function nativePackages(folder: string): Record<string, string> {
  const versions: Record<string, string> = {};
  for (const file of readdirSync(folder, { recursive: true, encoding: 'utf8' })) {
    const path = /^(.*node_modules\/(?:@[^/]+\/)?[^/]+)\/.*\.node$/.exec(file)?.[1];
    if (path === undefined) continue;
    versions[path] = JSON.parse(readFileSync(join(folder, path, 'package.json'), 'utf8')).version;
  }
  return versions;
}

/** The versions that our own tests run with. */
function lockedVersions(paths: readonly string[]): Record<string, string | undefined> {
  const { packages } = JSON.parse(readFileSync(join(ROOT, 'package-lock.json'), 'utf8'));
  return Object.fromEntries(paths.map((path) => [path, packages[path]?.version]));
}

/** Runs a command to its end and returns what it printed. @throws Error with its output */
async function run(command: string, args: readonly string[], place: Place): Promise<string> {
  const options = { ...place, timeout: COMMAND_MS_MAX, maxBuffer: 64 * 1024 * 1024 };
  const { stdout } = await promisify(execFile)(command, args, options);
  return stdout;
}

/** This process's environment without what the npm that started it has set. */
function withoutNpm(): Place['env'] {
  return Object.fromEntries(
    Object.entries(process.env).filter(([name]) => !/^npm_|^INIT_CWD$|^NODE_ENV$/.test(name)),
  );
}
