import { KvError, type Operation, singleKey } from '../../api/index.ts';
import {
  isSameCluster,
  keyText,
  type Namespace,
  operationWrites,
  watchWrites,
} from '../../client/internal.ts';
import { bytesKey, concatBytes } from '../../lib/index.ts';

/**
 * A migration runs its function again if the key has changed. If the function has changed it with
 * the clerk, each run would convert the result of the run before. So its second such write is
 * refused. The first one is allowed, because the second run may see the new form and skip the key.
 */
export class OwnWrites {
  /** The unfinished keys that their own function has written with a clerk. */
  readonly #written = new Set<string>();

  /** Calls the function for a key. `readers` are the clerks that are known to reach that key. */
  watch(
    readers: readonly [Namespace, ...Namespace[]],
    key: Uint8Array,
    run: () => unknown,
  ): Promise<unknown> {
    const isRepeat = this.#written.has(bytesKey(key));
    const range = singleKey(concatBytes([readers[0].prefix, key]));
    const isOwn = (writer: Namespace, operation: Operation): boolean =>
      readers.some((reader) => isSameCluster(reader, writer)) && operationWrites(operation, range);
    return watchWrites((writer, operation) => {
      if (!isOwn(writer, operation)) return null;
      if (!isRepeat) return () => this.#written.add(bytesKey(key));
      const said = `the function writes ${keyText(key)} with the clerk, so it runs again and again`;
      const advice = 'write only with tx, and check this key, which has got that write once';
      throw new KvError('INVALID_ARGUMENT', `${said}: ${advice}`);
    }, run);
  }

  /** The migration has finished this key. */
  forget(key: Uint8Array): void {
    this.#written.delete(bytesKey(key));
  }
}
