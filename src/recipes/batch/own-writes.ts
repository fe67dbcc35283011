import { isInside, type KeyValue, KvError, type Operation, singleKey } from '../../api/index.ts';
import {
  isSameCluster,
  keyText,
  type Namespace,
  operationWrites,
  watchWrites,
} from '../../client/internal.ts';
import { bytesKey, concatBytes, equalBytes } from '../../lib/index.ts';

/**
 * A migration runs its function again if the key has changed. If the function has changed it with
 * the clerk, each run would convert the result of the run before. So its second such write is
 * refused. The first one is allowed, because the second run may see the new form and skip the key.
 * A condition of the write may do the same, so it is refused only after it has held twice.
 */
export class OwnWrites {
  /** For each unfinished key, the runs of its function that have written it with a clerk. */
  readonly #written = new Map<string, number>();

  /** Calls the function for a key. `readers` are the clerks that are known to reach that key. */
  watch(
    readers: readonly [Namespace, ...Namespace[]],
    kv: KeyValue,
    run: () => unknown,
  ): Promise<unknown> {
    const { key } = kv;
    const runs = this.#written.get(bytesKey(key)) ?? 0;
    const whole = { ...kv, key: concatBytes([readers[0].prefix, key]) };
    const isOwn = (writer: Namespace, operation: Operation): boolean =>
      readers.some((reader) => isSameCluster(reader, writer)) &&
      operationWrites(operation, singleKey(whole.key));
    return watchWrites((writer, operation) => {
      if (!isOwn(writer, operation)) return null;
      if (runs === 0 || (runs === 1 && mayBeSkipped(operation, whole)))
        return () => this.#written.set(bytesKey(key), runs + 1);
      const said = `the function writes ${keyText(key)} with the clerk, so it runs again and again`;
      const got = `which has got that write ${runs === 1 ? 'once' : 'twice'}`;
      const advice = `write only with tx, and check this key, ${got}`;
      throw new KvError('INVALID_ARGUMENT', `${said}: ${advice}`);
    }, run);
  }

  /** The migration has finished this key. */
  forget(key: Uint8Array): void {
    this.#written.delete(bytesKey(key));
  }
}

/** False for a write without conditions, and for one that expects the key just as it is now. */
function mayBeSkipped(operation: Operation, { key, value, modRevision }: KeyValue): boolean {
  if (operation.type !== 'txn' || operation.compares.length === 0) return false;
  return !operation.compares.some(({ range, relation, operand }) => {
    if (relation !== 'equal' || !isInside(key, range)) return false;
    if (operand.target === 'value') return equalBytes(operand.value, value);
    return operand.target === 'modRevision' && operand.value === modRevision;
  });
}
