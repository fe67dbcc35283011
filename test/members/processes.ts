import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { findFreePorts, type MemberExit, MemberProcess } from '../../src/cli/cluster/index.ts';
import { eventually, quorateCommand } from '../../src/cli/testing/process.ts';
import { type ClusterMembers, fetchMembers } from '../../src/client/index.ts';

const HOST = 'http://127.0.0.1';

/** A member process and its addresses. */
export interface Place {
  readonly name: string;
  readonly clientUrl: string;
  readonly peerUrl: string;
  readonly process: MemberProcess;
  /** How its last run has ended. */
  exited: Promise<MemberExit>;
}

/** Members that come and go, each a real process, on this machine. */
export class Processes {
  readonly root = mkdtempSync(join(tmpdir(), 'quorate-joining-'));
  readonly #places = new Map<string, Place>();

  /** Starts members of a new cluster together; resolves when each knows a leader. */
  async found(...names: string[]): Promise<void> {
    const ports = await findFreePorts(names.length);
    const cluster = names.map((name, at) => `${name}=${HOST}:${ports[at]}`).join(',');
    const places = await Promise.all(
      names.map((name, at) => this.make(name, ['--initial-cluster', cluster], ports[at])),
    );
    await Promise.all(places.map((place) => this.start(place)));
    const hasLife = async ({ process: member }: Place): Promise<true | null> =>
      (await member.status(60_000)).life ? true : null;
    // Before that, members cannot be changed.
    for (const place of places) await eventually('a life', 60_000, () => hasLife(place));
  }

  /** Starts a new member that asks the running ones to be added. */
  async join(name: string, ...flags: string[]): Promise<Place> {
    const place = await this.make(name, ['--join', this.endpoints.join(','), ...flags]);
    await this.start(place);
    return place;
  }

  /** Prepares a member without starting it. The ports default to free ones. */
  async make(
    name: string,
    flags: readonly string[],
    peerPort?: number,
    clientPort?: number,
  ): Promise<Place> {
    const [client, free] = await findFreePorts(2);
    const clientUrl = `${HOST}:${clientPort ?? client}`;
    const peerUrl = `${HOST}:${peerPort ?? free}`;
    const spec = {
      name,
      command: quorateCommand().concat('serve'),
      flags: [
        ...['--name', name, '--data-dir', this.directory(name), '--log-format', 'json'],
        // Otherwise a member has to be connected for 5 s before it counts.
        '--strict-reconfig-check=false',
        ...['--listen-client-urls', clientUrl, '--listen-peer-urls', peerUrl],
        ...flags,
      ],
      environment: { PATH: process.env['PATH'] },
      logPath: join(this.root, `${name}.log`),
    };
    let ended: (exit: MemberExit) => void = () => {};
    const member = new MemberProcess(spec, (exit) => ended(exit));
    const place: Place = { name, clientUrl, peerUrl, process: member, exited: nextExit() };
    this.#places.set(name, place);
    return place;

    function nextExit(): Promise<MemberExit> {
      return new Promise((resolve) => {
        ended = (exit) => {
          resolve(exit);
          place.exited = nextExit();
        };
      });
    }
  }

  /** Resolves when it serves; starting again uses the same flags. */
  async start({ process: member }: Place): Promise<void> {
    await member.start();
  }

  place(name: string): Place {
    const place = this.#places.get(name);
    if (place === undefined) throw new Error(`there is no ${name}`);
    return place;
  }

  directory(name: string): string {
    return join(this.root, name);
  }

  /** Client URLs of the running members. */
  get endpoints(): string[] {
    const running = [...this.#places.values()].filter((place) => place.process.running);
    return running.map(({ clientUrl }) => clientUrl);
  }

  members(): Promise<ClusterMembers> {
    return fetchMembers({ endpoints: this.endpoints });
  }

  /** `name role`, sorted. */
  async roles(): Promise<string[]> {
    const { members } = await this.members();
    return members.map(({ name, role }) => `${name} ${role}`).sort();
  }

  async idOf(name: string): Promise<bigint> {
    const { members } = await this.members();
    const found = members.find((member) => member.name === name);
    if (found === undefined) throw new Error(`${name} is no member`);
    return found.memberId;
  }

  /** A member's log as `level message`. Lines that are not JSON stay unchanged. */
  lines(name: string): string[] {
    const text = readFileSync(join(this.root, `${name}.log`), 'utf8').trimEnd();
    return text.split('\n').map((line) => {
      if (!line.startsWith('{')) return line;
      const { level, msg } = JSON.parse(line) as { level: string; msg: string };
      return `${level} ${msg}`;
    });
  }

  /** The logs of all members, merged by time. */
  timeline(): string {
    const lines = [...this.#places.keys()].flatMap((name) => {
      const text = readFileSync(join(this.root, `${name}.log`), 'utf8');
      return (text.match(/^\{.*\}$/gm) ?? []).map((line) => {
        const { time, msg } = JSON.parse(line) as { time: string; msg: string };
        return `${time} ${name} ${msg}`;
      });
    });
    return lines.sort().join('\n');
  }

  async close(): Promise<void> {
    await Promise.all([...this.#places.values()].map((place) => place.process.close()));
    rmSync(this.root, { recursive: true, force: true });
  }
}
