import { Clerk, type ClerkOptions, KvError, type ValueAs } from '../client/index.ts';
import type { Closers } from './base/closers.ts';

/** Connects a clerk that is closed with its member. @throws KvError as `Clerk.connect`. */
export type ConnectClerk = <D extends ValueAs = 'text'>(
  options?: Omit<ClerkOptions<D>, 'endpoints' | 'store'>,
) => Promise<Clerk<D>>;

/** Call it after all other parts were added to `closers`, so that the clerks are closed first. */
export function ownClerks(endpoints: readonly string[], closers: Closers): ConnectClerk {
  const clerks: Pick<Clerk, 'close'>[] = [];
  let isClosed = false;
  closers.add(async () => {
    isClosed = true;
    await Promise.all(clerks.map((clerk) => clerk.close()));
  });
  return async (options) => {
    if (!isClosed) {
      const clerk = await Clerk.connect({ ...options, endpoints });
      clerks.push(clerk);
      if (!isClosed) return clerk;
      await clerk.close();
    }
    throw new KvError('CLOSED', 'clerk: the member is closed');
  };
}
