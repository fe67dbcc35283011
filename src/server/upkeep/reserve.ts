import {
  type Command,
  isInside,
  type KeyRange,
  singleKey,
  stepsOf,
  storedBytesOf,
  type TxnOperation,
} from '../../api/index.ts';
import type { StateView } from '../../kv/index.ts';
import { unreachable } from '../../lib/index.ts';
import { mayUseReserve } from '../../recipes/format/index.ts';
import { weightOf } from './history-gauge.ts';

/** Stored keys that the check of one command may read. Further ones count as missing. */
const LOOKS_MAX = 256;

/**
 * True if the command helps a full store to empty itself: it shrinks or moves live data, or it is a
 * step of a queue's worker. Workers, `undo` and `export` also need a lease.
 */
export function helpsToEmpty(command: Command, rows: StateView): boolean {
  if (command.type !== 'operation') return false;
  const { operation, session } = command;
  if (operation.type === 'leaseGrant') return session !== null || 'heldRevision' in operation;
  if (operation.type !== 'txn' && operation.type !== 'put') return false;
  return isOfWorker(operation) || growthOf(operation, { rows, looks: LOOKS_MAX }) <= 0;
}

/** A worker registers, or gets on with a job. The job's own writes are part of that step. */
function isOfWorker(step: TxnOperation): boolean {
  if (step.type === 'txn') return stepsOf(step).some(isOfWorker);
  if (step.type === 'put')
    return mayUseReserve(step.lease === undefined ? 'put' : 'leasedPut', step.key);
  return step.type === 'delete' && mayUseReserve('delete', step.range.from);
}

interface Search {
  readonly rows: StateView;
  looks: number;
}

/** The bytes that the step adds to live data, in its worst branch. */
function growthOf(step: TxnOperation, search: Search): number {
  switch (step.type) {
    case 'txn': {
      const sum = (steps: readonly TxnOperation[]): number =>
        steps.reduce((bytes, each) => bytes + growthOf(each, search), 0);
      return Math.max(sum(step.success), sum(step.failure));
    }
    case 'put': {
      // A value of the same size frees nothing, and its history would use up the reserve.
      const freed = step.ignoreValue === true ? 0 : bytesIn(singleKey(step.key), search);
      return 1 + storedBytesOf(step.key, step.value.length) - freed;
    }
    case 'append':
      return storedBytesOf(step.key, step.value.length);
    case 'increment':
      return storedBytesOf(step.key, 0);
    case 'delete':
      return -bytesIn(step.range, search);
    case 'move':
    case 'range':
      return 0;
    default:
      return unreachable(step);
  }
}

function bytesIn(range: KeyRange, search: Search): number {
  if (search.looks <= 0 || !isInside(range.from, range)) return 0;
  const found = search.rows.listed(range, search.looks, false);
  search.looks -= Math.max(1, found.length);
  return found.reduce((bytes, { id }) => {
    const version = search.rows.startOf(id);
    return bytes + (version === null ? 0 : weightOf(version));
  }, 0);
}
