import { decodeCommand, type ExecuteRequest } from '../../api/index.ts';
import { deferred } from '../../lib/index.ts';
import type { Harm } from '../faults/inject.ts';
import type { FaultKind } from '../plan.ts';
import { setReach } from './faults.ts';
import type { Incarnation } from './incarnation.ts';
import { APP_LIMITS } from './limits.ts';
import type { Machine } from './machine.ts';
import type { Point, SeenCall } from './points.ts';
import type { Scene } from './scene.ts';
import { seconds } from './words.ts';

const DOWN_MS = 100;
/** An absence outlasts the default lease, and with it a clerk's default timeout. */
const LEASE_MS = 10_000;
/** Time for the cluster to end an expired lease, and for another process to use that. */
const TAKEOVER_MS = 4_000;

/**
 * Records the calls of some processes, and strikes one of them. Up to that call, a run is the same
 * as the one without a point.
 */
export class Aim {
  readonly calls: SeenCall[] = [];
  hasStruck = false;
  readonly #scene: Scene;
  readonly #targets: readonly Machine[];
  readonly #point: Point | null;
  #count = 0;
  /** Its next write gets no reply. */
  #sender: Incarnation | null = null;
  /** All answers of this process wait, so that they keep their order. */
  #held: { readonly own: Incarnation; readonly until: Promise<void> } | null = null;

  constructor(scene: Scene, targets: readonly Machine[], point: Point | null) {
    this.#scene = scene;
    this.#targets = targets;
    this.#point = point;
  }

  /** Makes a call through `begin`, and returns the answer that the process is to see. */
  around<T>(
    own: Incarnation,
    call: Pick<SeenCall, 'kind' | 'source'>,
    begin: () => Promise<T>,
  ): Promise<T> {
    if (!this.#targets.includes(own.machine)) return begin();
    const index = this.#count++;
    const blow = index === this.#point?.index ? this.#point.blow : null;
    if (blow === 'killBefore') this.#kill(own, 'before its call is sent');
    if (blow === 'pauseBefore') this.#pause(own, 'as it makes a call');
    if (blow === 'stop') this.#stop(own);
    if (blow === 'loseReply') this.#sender = own;
    return begin().finally(() => {
      if (this.#scene.aim === this) {
        this.calls.push({ ...call, index, process: own.machine.name });
        if (blow === 'killAfter') this.#kill(own, 'after the commit, before it sees the answer');
        if (blow === 'downtime') this.#killAll(own, 'after the commit');
        if (blow === 'pauseAfter') this.#pause(own, 'before it sees the answer');
      }
      return this.#held?.own === own ? this.#held.until : undefined;
    });
  }

  /** The application has set a timer. */
  atWait(own: Incarnation, kind: string): void {
    if (!this.#targets.includes(own.machine)) return;
    const index = this.#count++;
    this.calls.push({ kind, source: 'wait', index, process: own.machine.name });
    const blow = index === this.#point?.index ? this.#point.blow : null;
    if (blow === 'killBefore') this.#kill(own, 'while it waits');
    if (blow === 'pauseBefore') this.#pause(own, 'while it waits');
    if (blow === 'stop') this.#stop(own);
    if (blow === 'downtime') this.#killAll(own, 'while it waits');
  }

  /** These requests are on their way to a member. */
  sent(own: Incarnation, requests: readonly ExecuteRequest[]): void {
    if (own !== this.#sender || !requests.some(isWrite)) return;
    this.#sender = null;
    const lastsMs = absenceMs(own);
    setReach(this.#scene, own.machine, 'silent');
    this.#later(lastsMs, () => setReach(this.#scene, own.machine, 'reachable'));
    const what = `loses the reply, and is cut off for ${seconds(lastsMs)}`;
    this.#note(own, 'cutClient', { what, lastsMs });
  }

  /** Running code cannot be stopped. So it is cut off now, and ends in the next event. */
  #kill(own: Incarnation, when: string, downMs = DOWN_MS): void {
    const { machine } = own;
    this.#held = { own, until: deferred<void>().promise };
    setReach(this.#scene, machine, 'silent');
    this.#later(0, () => {
      setReach(this.#scene, machine, 'reachable');
      if (machine.current !== own) return;
      machine.kill();
      machine.startAfter(downMs);
    });
    this.#note(own, 'restartClerk', { what: `is killed ${when}`, lastsMs: downMs });
  }

  #killAll(own: Incarnation, when: string): void {
    const { downtimeMs } = APP_LIMITS;
    this.#kill(own, `${when}, and no process runs for ${seconds(downtimeMs)}`, downtimeMs);
    this.#later(0, () => {
      for (const machine of this.#targets.filter(({ current }) => current !== null)) {
        machine.kill();
        machine.startAfter(downtimeMs);
      }
    });
  }

  #stop(own: Incarnation): void {
    const harm = own.machine.restartGracefully();
    if (harm !== null) this.#note(own, 'stop', harm);
  }

  #pause(own: Incarnation, when: string): void {
    const lastsMs = absenceMs(own);
    const { promise: until, resolve } = deferred<void>();
    this.#held = { own, until };
    own.process.pause();
    own.after(0, resolve);
    this.#later(lastsMs, () => own.process.resume('ioFirst'));
    this.#note(own, 'oversleep', { what: `is paused for ${seconds(lastsMs)} ${when}`, lastsMs });
  }

  #later(delayMs: number, run: () => void): void {
    this.#scene.stage.world.after(delayMs, '', run);
  }

  #note(own: Incarnation, kind: FaultKind, harm: Harm): void {
    this.hasStruck = true;
    this.#scene.journal.fault(kind, own.process.name, harm, true);
  }
}

function absenceMs({ leaseTtlMs }: Incarnation): number {
  return Math.max(leaseTtlMs ?? 0, LEASE_MS) + TAKEOVER_MS;
}

/** A clerk may first have to open its session. */
function isWrite({ body }: ExecuteRequest): boolean {
  return 'command' in body && decodeCommand(body.command).type === 'operation';
}
