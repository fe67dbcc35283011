import { spawn } from 'node:child_process';
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { findFreePorts, MemberProcess } from '../../src/cli/cluster/index.ts';
import { run } from '../../src/cli/program.ts';
import { TestHost } from '../../src/cli/testing/host.ts';
import { eventually, quorateCommand } from '../../src/cli/testing/process.ts';

/*
 * Runs the commands of docs/manual/OPERATING.md on made-up machines:
 *
 *   on the page                      here
 *   10.0.0.N:2379 and :2380          127.0.0.1 and two ports that the system picked
 *   /var/lib/quorate                 a directory of the machine
 *   /var/backups                     one directory that all machines see
 *   # on 10.0.0.N                    the commands that follow run on that machine
 *   # on any machine                 … on the first one
 *   # on each machine in turn        … on the first three, one after the other
 *   # on all machines at the same time   … on these, without waiting for each other
 *   quorate serve …                  goes on while other commands run; they wait until it is ready
 *   systemctl stop|start quorate     ends that process, and runs its last `quorate serve` again
 *   quorate recover …                with --yes: there is no terminal to ask
 *   quorate member …                 again, while members are connected only for a few seconds
 *   any other command of quorate     in this process, which is faster
 *   anything else                    bash, as it stands
 */

const HOSTS = [1, 2, 3, 4, 5].map((number) => `10.0.0.${number}`);
const READY_MS = 30_000;

/** A command of the page and where it runs. */
interface Step {
  readonly host: string;
  /** The next step does not wait for the members that this one starts. */
  readonly isJoint: boolean;
  readonly command: string;
}

interface Machine {
  readonly directory: string;
  readonly client: number;
  readonly peer: number;
  member: MemberProcess | null;
  /** The last `quorate serve`. */
  serve: string | null;
  isReady: boolean;
}

export interface Result {
  readonly command: string;
  readonly code: number | null;
  readonly output: string;
  readonly errors: string;
}

/** Five empty machines. */
export class Machines {
  readonly #root: string;
  readonly #machines: ReadonlyMap<string, Machine>;
  /** Variables set by `export`. */
  readonly environment: Record<string, string> = {};
  #isFounded = false;

  private constructor(root: string, machines: ReadonlyMap<string, Machine>) {
    this.#root = root;
    this.#machines = machines;
    mkdirSync(join(root, 'backups'));
  }

  static async create(root: string): Promise<Machines> {
    const ports = await findFreePorts(2 * HOSTS.length);
    const machines = HOSTS.map((host, at): [string, Machine] => {
      const directory = join(root, host);
      mkdirSync(directory);
      const [client = 0, peer = 0] = ports.slice(2 * at);
      return [host, { directory, client, peer, member: null, serve: null, isReady: false }];
    });
    return new Machines(root, new Map(machines));
  }

  /** Runs all commands of a block, one after the other. */
  async run(block: string): Promise<Result[]> {
    const results: Result[] = [];
    for (const step of stepsOf(block)) {
      const result = await this.#step(step);
      if (result !== null) results.push(result);
    }
    await this.ready();
    return results;
  }

  /** Resolves when all members that were started serve, and have a vote. */
  async ready(): Promise<void> {
    for (const [host, machine] of this.#machines) {
      const { member } = machine;
      if (machine.isReady || member?.running !== true) continue;
      // It may have taken over the address of another machine.
      const url = / --listen-client-urls (\S+)/.exec(machine.serve ?? '')?.[1];
      await eventually(`${host} is ready`, READY_MS, async () => {
        if (!member.running) throw new Error(`${host} has ended: ${member.lastLine()}`);
        const answer = await fetch(`${url}/readyz`).catch(() => null);
        return answer?.status === 200 ? true : null;
      });
      machine.isReady = true;
      this.#isFounded = true;
    }
  }

  /** Ends the member without warning; `withData`: its disk is lost too. */
  async lose(host: string, { withData }: { readonly withData: boolean }): Promise<void> {
    await this.#machine(host).member?.kill();
    if (withData) rmSync(join(this.#machine(host).directory, 'data'), { recursive: true });
  }

  async close(): Promise<void> {
    for (const machine of this.#machines.values()) await machine.member?.close();
  }

  async #step({ host, isJoint, command }: Step): Promise<Result | null> {
    const machine = this.#machine(host);
    const mapped = this.#mapped(command, machine);
    const [, verb] = /^systemctl (stop|start) quorate$/.exec(command) ?? [];
    if (verb === 'stop') {
      await machine.member?.kill('SIGTERM');
      return null;
    }
    if (verb === 'start' || command.startsWith('quorate serve ')) {
      if (verb === undefined) machine.serve = mapped;
      this.#start(machine);
      // Members of a new cluster need each other.
      if (!isJoint && this.#isFounded) await this.ready();
      return null;
    }
    const [, variable, value = ''] = /^export (\w+)=(.*)$/.exec(mapped) ?? [];
    if (variable !== undefined) {
      this.environment[variable] = value;
      return null;
    }
    await this.ready();
    if (!command.startsWith('quorate ')) return await this.#bash(command, mapped);
    return await eventually(command, READY_MS, async () => {
      const result = await this.#quorate(command, mapped);
      return result.errors.includes('or connected only seconds ago') ? null : result;
    });
  }

  #start(machine: Machine): void {
    if (machine.serve === null) throw new Error('no `quorate serve` ran on this machine before');
    const line = `exec ${quorateCommand().join(' ')} ${machine.serve.slice('quorate '.length)}`;
    const spec = {
      name: machine.directory,
      command: ['bash', '--norc', '-c', line],
      flags: [],
      environment: { ...this.environment, PATH: process.env['PATH'] },
      logPath: join(machine.directory, 'log'),
    };
    machine.member = new MemberProcess(spec, () => {});
    machine.isReady = false;
    // A founder may listen only after the others have started. A failed start fails the run.
    void machine.member.start();
  }

  async #quorate(command: string, mapped: string): Promise<Result> {
    const [, ...words] = mapped.split(/\s+/);
    const host = new TestHost({ environment: this.environment });
    const code = await run(words[0] === 'recover' ? [...words, '--yes'] : words, host);
    return { command, code, output: host.output, errors: host.errors.join('\n') };
  }

  async #bash(command: string, mapped: string): Promise<Result> {
    const child = spawn('bash', ['--norc', '-c', mapped], { stdio: ['ignore', 'ignore', 'pipe'] });
    let errors = '';
    child.stderr.on('data', (part) => {
      errors += String(part);
    });
    const code = await new Promise<number | null>((resolve) => child.on('close', resolve));
    return { command, code, output: '', errors };
  }

  #mapped(command: string, { directory }: Machine): string {
    const addressed = command.replace(/(10\.0\.0\.\d):(2379|2380)/g, (_, host, port) => {
      const { client, peer } = this.#machine(host);
      return `127.0.0.1:${port === '2379' ? client : peer}`;
    });
    return addressed
      .replaceAll('/var/lib/quorate', join(directory, 'data'))
      .replaceAll('/var/backups', join(this.#root, 'backups'));
  }

  #machine(host: string): Machine {
    const machine = this.#machines.get(host);
    if (machine === undefined) throw new Error(`the page names an unknown machine: ${host}`);
    return machine;
  }
}

const PLACE = /^# on (any machine|each machine in turn|all machines at the same time|10[.\d]+)$/;

/** The commands of a block, in the order in which they run. */
function stepsOf(block: string): Step[] {
  const steps: Step[] = [];
  let place = 'any machine';
  let commands: string[] = [];
  const flush = (): void => {
    const isJoint = place.startsWith('all');
    const count = isJoint || place.startsWith('each') ? 3 : 1;
    const hosts = place.startsWith('10.') ? [place] : HOSTS.slice(0, count);
    for (const host of hosts)
      steps.push(...commands.map((command) => ({ host, isJoint, command })));
    commands = [];
  };
  for (const line of block.replace(/\\\n\s*/g, '').split('\n')) {
    const next = PLACE.exec(line)?.[1];
    if (next !== undefined) {
      flush();
      place = next;
    } else {
      const command = line.replace(/(^|\s+)# .*$/, '');
      if (command !== '') commands.push(command);
    }
  }
  flush();
  return steps;
}
