import { KvError } from '../api/index.ts';
import type { CallOptions, Clerk, Lease } from '../client/index.ts';
import { patiently, release } from './holding.ts';
import { RECIPE_LIMITS } from './limits.ts';

/** The lease that takes new claims, by clerk and time to live. */
const open = new WeakMap<Clerk, Map<number, ClaimLease>>();

/**
 * A lease for the claims that begin at about the same time. That saves each a grant and a revoke.
 * Only a young lease takes claims, so each gets nearly its whole time to live, and a loss hits few.
 */
export class ClaimLease {
  readonly lease: Lease;
  readonly #clerk: Clerk;
  readonly #openUntilMs: number;
  readonly #timer: NodeJS.Timeout;
  #isOpen = true;
  /** Claims that have begun, and those of them that have not ended. */
  #claims = 0;
  #users = 0;

  constructor(clerk: Clerk, lease: Lease, askedMs: number) {
    const { claimLeaseShare, claimLeaseOpenMsMax } = RECIPE_LIMITS;
    const openMs = Math.min(Math.floor(lease.ttlMs * claimLeaseShare), claimLeaseOpenMsMax);
    this.lease = lease;
    this.#clerk = clerk;
    this.#openUntilMs = askedMs + openMs;
    this.#timer = setTimeout(() => void this.#close(), openMs).unref();
  }

  /** A lease that takes claims now, if the clerk has one. Call `enter` at once. */
  static young(clerk: Clerk, ttlMs: number): ClaimLease | null {
    const found = open.get(clerk)?.get(ttlMs);
    if (found === undefined || !found.#isOpen || found.lease.signal.aborted) return null;
    return performance.now() < found.#openUntilMs ? found : null;
  }

  /** @throws KvError as `clerk.lease`. */
  static async grant(clerk: Clerk, ttlMs: number, calls: CallOptions): Promise<ClaimLease> {
    const askedMs = performance.now();
    const granted = new ClaimLease(clerk, await clerk.lease({ ttlMs, ...calls }), askedMs);
    open.set(clerk, (open.get(clerk) ?? new Map()).set(ttlMs, granted));
    return granted;
  }

  /** Returns a name that no other claim has. The caller must `leave`. */
  enter(): string {
    this.#users++;
    return `${this.lease.id.toString(16)}-${++this.#claims}`;
  }

  /** `left` is the claim, if it may still be stored. It must not live as long as its neighbours. */
  async leave(left: { readonly key: string; readonly value: string } | null): Promise<void> {
    if (left === null) return await this.#exit();
    if (this.#users === 1) {
      this.#users--;
      return await this.#close();
    }
    const remove = (calls: CallOptions): Promise<boolean> =>
      this.#clerk.txn({ compares: [left], success: [{ delete: left.key }] }, calls).then(
        () => true,
        (error: unknown) => (error instanceof KvError ? false : Promise.reject(error)),
      );
    const { signal } = this.lease;
    if (await remove({ signal })) return await this.#exit();
    // The caller does not wait through an outage. After a refusal, only the lease's end helps.
    void remove(patiently(signal)).then(async (isRemoved) => {
      if (!isRemoved) await Promise.all([this.#close(), release(this.lease)]);
      await this.#exit();
    });
  }

  async #exit(): Promise<void> {
    if (--this.#users === 0 && !this.#isOpen) await release(this.lease);
  }

  async #close(): Promise<void> {
    this.#isOpen = false;
    clearTimeout(this.#timer);
    const leases = open.get(this.#clerk) ?? new Map();
    for (const [ttlMs, each] of leases) if (each === this) leases.delete(ttlMs);
    if (this.#users === 0) await release(this.lease);
  }
}
