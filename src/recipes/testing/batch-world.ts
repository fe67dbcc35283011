import type { Transaction } from '../../client/index.ts';
import { MachineWorld } from '../../client/testing/machine-world.ts';
import { batch } from '../index.ts';

export const append = (item: unknown, tx: Transaction): void => tx.append('log', `${item};`);
export const upTo = (count: number): number[] => [...Array(count).keys()];

/** A batch lets all promises run after each item, which the usual `run` does not wait for. */
export class BatchWorld extends MachineWorld {
  override run<T>(promise: Promise<T>): Promise<T> {
    return this.runThoroughly(promise);
  }
}

/** `run` starts the batch `b`, and `log` reads the key that `append` writes. */
export async function scene() {
  const world = new BatchWorld();
  const clerk = await world.clerk();
  const run = (items: Iterable<unknown> | AsyncIterable<unknown>, write = append) =>
    batch(clerk, 'b', items, write);
  return { world, clerk, run, log: () => world.run(clerk.get('log')) };
}
