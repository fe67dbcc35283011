import { type Clerk, type ClerkOptions, createClerk } from '../../client/index.ts';
import { type Clock, type Io, silentLog } from '../../io/index.ts';
import { BALANCER } from '../world/balancer.ts';
import type { Process } from '../world/process.ts';
import type { Stream } from '../world/streams.ts';
import { context, outside } from './context.ts';
import type { Call, Observed } from './journal.ts';
import type { Machine } from './machine.ts';
import type { Scene } from './scene.ts';

/** The wall clock at the start of every run: noon of Monday, 1 January 2024, UTC. */
const EPOCH_MS = Date.UTC(2024, 0, 1, 12);
/** A longer lease belongs to keys that expire, and no pause could outlast it. */
const HELD_TTL_MS_MAX = 60_000;

/** One start of a process. Its code runs in its async context, and ends with it. */
export class Incarnation {
  readonly machine: Machine;
  readonly process: Process;
  readonly clock: Clock;
  /** The application's randomness. Its clerks have their own. */
  readonly random: Stream;
  readonly pid: number;
  readonly abort = new AbortController();
  /** Called when it ends. They release real timers and virtual sockets. */
  readonly cleanups = new Set<() => unknown>();
  /** The longest lease that it has asked for; null if it has asked for none. */
  leaseTtlMs: number | null = null;
  readonly #scene: Scene;
  readonly #onError: (error: unknown) => void;
  #io: Io | null = null;

  /** `onError` gets errors that would end a real process. */
  constructor(scene: Scene, machine: Machine, name: string, onError: (error: unknown) => void) {
    const { world } = scene.stage;
    this.#scene = scene;
    this.#onError = onError;
    this.machine = machine;
    this.pid = scene.nextPid++;
    this.process = world.process(name, { offsetMs: 0, rate: 1 });
    this.process.clock.wallOffsetMs = EPOCH_MS + world.nowMs + machine.wallSkewMs;
    this.process.around = (run) => this.enter(run);
    this.clock = this.process.clock;
    this.random = world.stream(`application ${name}`);
  }

  /** True after its run. Code that real I/O wakes up later gets the real world. */
  get isOver(): boolean {
    return this.#scene.isOver;
  }

  /** Its clock, randomness, network and disk. The disk outlives it. */
  get io(): Io {
    this.#io ??= {
      clock: this.clock,
      random: this.process.random,
      network: this.#scene.sockets.networkOf(this),
      disk: this.machine.openDisk(this.process),
      log: silentLog,
    };
    return this.#io;
  }

  /** Runs code of this process. */
  enter(run: () => void): void {
    this.#scene.stage.world.movePromises();
    try {
      context.run(this, run);
    } catch (error) {
      this.throw(error);
    }
  }

  /** Schedules code of this process, without a timer's minimum delay. */
  after(delayMs: number, run: () => void): void {
    const when = { kind: 'io', delayUs: delayMs * 1_000, label: '' } as const;
    this.#scene.stage.world.schedule(this.process, when, run);
  }

  /** Reports an error that nothing has caught. */
  throw(error: unknown): void {
    outside(() => this.#onError(error));
  }

  /** Connects to the virtual cluster, which has no TLS and no users. */
  async connect(options: Partial<ClerkOptions> = {}): Promise<Clerk> {
    const { clients, observer, plan } = this.#scene.stage;
    const { tls: _tls, auth: _auth, ...kept } = options;
    const channels = clients.channels(this.process, this.machine.name);
    const io = { clock: this.clock, random: this.process.random, channels };
    return await createClerk(
      { ...kept, endpoints: plan.isBalanced === true ? BALANCER : observer.endpoints },
      io,
    );
  }

  /** One of its clerks has begun a read or a write. */
  called(call: Call): void {
    const { request } = call;
    const { journal, traps } = this.#scene;
    if ('ttlMs' in request && request.ttlMs <= HELD_TTL_MS_MAX) {
      this.leaseTtlMs = Math.max(this.leaseTtlMs ?? 0, request.ttlMs);
    }
    journal.call(this.process.name, call);
    traps.spring(this);
  }

  /** It has begun a call of another kind. */
  observe(call: Observed<unknown>): void {
    this.#scene.journal.observe(this.process.name, call);
    this.#scene.traps.spring(this);
  }

  usedRealIo(resource: string): void {
    this.#scene.journal.usedRealIo(this.process.name, resource);
  }

  /** Ends it at once. No `finally` runs, because nothing that it awaits ever settles. */
  kill(): void {
    this.process.kill();
    for (const cleanup of this.cleanups) cleanup();
    this.cleanups.clear();
  }
}
