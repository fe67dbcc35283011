import type { Operation, Query, TxnOperation } from '../../api/index.ts';
import type { Fault } from './types.ts';

/* Chooses the places at which faults are aimed, from the calls of a run without any. */

/** The ways to strike a call, with their classes. The earlier ones find more mistakes. */
const BLOWS = [
  ['killBefore', 'kill'],
  ['killAfter', 'kill'],
  ['loseReply', 'network'],
  ['pauseBefore', 'pause'],
  ['pauseAfter', 'pause'],
  ['stop', 'stop'],
  ['downtime', 'downtime'],
] as const;

export type Blow = (typeof BLOWS)[number][0];

/** A call that a process made, and to which it got an answer, or a timer that it set. */
export interface SeenCall {
  /** Its place among the calls of all processes. */
  readonly index: number;
  readonly process: string;
  readonly kind: string;
  readonly source: 'read' | 'write' | 'replica' | 'wait';
}

/** One fault at one call. */
export interface Point {
  readonly index: number;
  readonly blow: Blow;
  /** An earlier point has the same blow for this kind of call in this process. */
  readonly isRepeat: boolean;
}

/** A replica's call has no request and reply that a fault could separate. */
const FITTING: Readonly<Record<SeenCall['source'], readonly Blow[]>> = {
  write: BLOWS.map(([blow]) => blow),
  read: ['pauseAfter'],
  wait: ['killBefore', 'pauseBefore', 'stop', 'downtime'],
  replica: ['killBefore', 'pauseBefore'],
};

/** These strike each kind of call in only one process, and no call about a lease. */
const ONLY_ONCE: readonly Blow[] = ['stop', 'downtime'];

/**
 * All points, the most promising first. Every kind of call comes once before it comes in a second
 * process. Then follow the last and the middle call of each kind.
 */
export function pointsOf(calls: readonly SeenCall[], faults: readonly Fault[]): Point[] {
  const byKind = new Map<string, Map<string, SeenCall[]>>();
  for (const call of calls) {
    const byProcess = byKind.get(call.kind) ?? new Map<string, SeenCall[]>();
    const own = byProcess.get(call.process) ?? [];
    own.push(call);
    byKind.set(call.kind, byProcess.set(call.process, own));
  }
  const ranked = [...byKind.values()].flatMap((byProcess) =>
    [...byProcess.values()].flatMap((own, twin) =>
      [...new Set([0, own.length - 1, own.length >> 1])].flatMap((at, round) =>
        own.slice(at, at + 1).map((call) => ({ ...call, round, twin })),
      ),
    ),
  );
  // A lease alone changes no data.
  const isLease = ({ kind }: SeenCall): number => Number(kind.startsWith('lease'));
  return BLOWS.filter(([, fault]) => faults.includes(fault))
    .flatMap(([blow]) => ranked.map((call) => ({ ...call, blow })))
    .filter(({ source, blow }) => FITTING[source].includes(blow))
    .filter((call) => !ONLY_ONCE.includes(call.blow) || call.twin + isLease(call) === 0)
    .sort((a, b) => a.round - b.round || a.twin - b.twin || isLease(a) - isLease(b))
    .map(({ index, blow, round }) => ({ index, blow, isRepeat: round > 0 }));
}

/** Equal for calls that the same line of code would make. */
export function kindOf(request: Operation | Query): string {
  return shapeOf('type' in request ? request : request.query);
}

function shapeOf(part: Operation | TxnOperation | Query['query']): string {
  if (part.type === 'txn') return `txn ${[...new Set(part.success.map(shapeOf))].sort()}`;
  if ('key' in part) return `${part.type} ${patternOf(part.key)}`;
  return 'range' in part ? `${part.type} ${patternOf(part.range.from)}` : part.type;
}

/** Hides ids: the parts of a path that have a digit, or else its last part. */
function patternOf(key: Uint8Array): string {
  const parts = Buffer.from(key).toString('latin1').split(/[/:]/);
  const hidden = parts.map((part) => (/\d/.test(part) ? '#' : part));
  return (hidden.includes('#') || parts.length === 1 ? hidden : hidden.with(-1, '#')).join('/');
}
