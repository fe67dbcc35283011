import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'vitest';
import { findFreePorts } from '../../cli/cluster/index.ts';
import { Clerk, fetchMembers } from '../../client/index.ts';
import type { Log, LogFields } from '../../io/index.ts';
import { type InitialMember, type Server, type ServerOptions, startServer } from '../index.ts';

const NAMES = ['a', 'b', 'c', 'd', 'e'];

/** Machines a to e with fixed addresses, on which members start with any options. */
export class Machines {
  readonly servers = new Map<string, Server>();
  /** `name: message fields` of all members. */
  readonly lines: string[] = [];
  readonly root: string;
  readonly #ports: readonly number[];
  readonly #starting = new Map<string, { stop: AbortController; ended: Promise<unknown> }>();

  private constructor(root: string, ports: readonly number[]) {
    this.root = root;
    this.#ports = ports;
  }

  static async open(): Promise<Machines> {
    const root = await mkdtemp(join(tmpdir(), 'quorate-machines-'));
    return new Machines(root, await findFreePorts(2 * NAMES.length));
  }

  clientUrl(name: string): string {
    return `http://127.0.0.1:${this.#ports[2 * NAMES.indexOf(name)]}`;
  }

  peerUrl(name: string): string {
    return `http://127.0.0.1:${this.#ports[2 * NAMES.indexOf(name) + 1]}`;
  }

  /** A value for `initialCluster`. */
  listed(...names: string[]): InitialMember[] {
    return names.map((name) => ({ name, peerUrls: [this.peerUrl(name)] }));
  }

  /** A value for `join`. */
  urls(...names: string[]): string[] {
    return names.map((name) => this.clientUrl(name));
  }

  start(name: string, more: ServerOptions = {}): Promise<Server> {
    const say = (message: string, fields: LogFields = {}): void => {
      this.lines.push(`${name}: ${message} ${fields['advice'] ?? ''}`);
    };
    const log: Log = { debug: () => {}, info: say, warn: say, error: say };
    const stop = new AbortController();
    const started = startServer({
      ...{ name, dataDir: join(this.root, name), log, signal: stop.signal },
      ...{ listenClientUrls: this.urls(name), listenPeerUrls: [this.peerUrl(name)] },
      ...{ heartbeatIntervalMs: 30, electionTimeoutMs: 300, strictReconfigCheck: false },
      ...more,
    }).then((server) => {
      this.servers.set(name, server);
      return server;
    });
    this.#starting.set(name, { stop, ended: Promise.allSettled([started]) });
    return started;
  }

  /** Also ends a start that still waits. */
  async stop(...names: string[]): Promise<void> {
    for (const name of names) {
      this.#starting.get(name)?.stop.abort();
      await this.#starting.get(name)?.ended;
      await this.servers.get(name)?.close();
      this.servers.delete(name);
    }
  }

  async loseDisk(...names: string[]): Promise<void> {
    await this.stop(...names);
    for (const name of names) await rm(join(this.root, name), { recursive: true, force: true });
  }

  /** Resolves when the member has logged such a line. */
  async says(name: string, words: RegExp): Promise<void> {
    const own = (): string => this.lines.filter((line) => line.startsWith(`${name}:`)).join('\n');
    await expect.poll(own, { timeout: 20_000 }).toMatch(words);
  }

  /** Resolves when each of these members runs, and lists exactly them, as voters. */
  async haveVoters(...names: string[]): Promise<void> {
    for (const at of names) {
      const roles = async (): Promise<string[]> => {
        const { members } = await fetchMembers({ endpoints: this.urls(at) });
        const started = members.filter(({ clientUrls }) => clientUrls.length > 0);
        return started.length < members.length
          ? []
          : members.map(({ name, role }) => `${name} ${role}`).sort();
      };
      await expect.poll(roles, { timeout: 20_000 }).toEqual(names.map((name) => `${name} voter`));
    }
  }

  async use<T>(names: readonly string[], work: (clerk: Clerk) => Promise<T>): Promise<T> {
    await using clerk = await Clerk.connect({ endpoints: this.urls(...names) });
    return await work(clerk);
  }

  async close(): Promise<void> {
    await this.stop(...NAMES);
    await rm(this.root, { recursive: true, force: true });
  }
}
