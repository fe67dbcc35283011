import { rangeWithin } from '../../api/index.ts';
import {
  callsWrite,
  isSameCluster,
  type Recording,
  type ScanPlan,
  scanPlanOf,
} from '../../client/internal.ts';
import type { RecipeContext } from '../../work/index.ts';
import type { Cursor, ListCursor } from './cursor.ts';
import { type ListOptions, ListSource } from './list.ts';
import { MigrationSource } from './migration.ts';
import { readerFor } from './scan-reader.ts';
import { SourceChange } from './source.ts';

/**
 * A scan without `itemKey`. It is a list, which takes new keys at each call, until an item writes
 * into the scanned span. That item is not committed, and the batch goes on as a migration.
 */
export class ScannedList<T> extends ListSource<T> {
  readonly #plan: ScanPlan;
  readonly #context: RecipeContext;
  readonly #migration: MigrationSource;
  /** The stored cursor, if it is at this position. */
  #known: ListCursor | null = null;
  /** True if the scan has turned out to read another cluster. */
  #isElsewhere = false;

  constructor(
    items: Iterable<T> | AsyncIterable<T>,
    options: ListOptions<T>,
    { plan, context, key }: { plan: ScanPlan; context: RecipeContext; key: string },
  ) {
    super(items, options);
    this.#plan = plan;
    this.#context = context;
    this.#migration = new MigrationSource(plan, context, key);
  }

  /** @throws SourceChange if another call has begun the migration. */
  override isAt(cursor: Cursor | null): boolean {
    if (cursor?.v === 2) throw new SourceChange(this.#migration);
    this.#known = cursor;
    return super.isAt(cursor);
  }

  /** An empty span is noted, or a later call would convert keys that have the new form. */
  override cursorAfter(count: number): Cursor | null {
    const isFirst = count === 0 && this.#known === null;
    return isFirst ? { v: 1, done: 0, hash: this.#migration.span } : super.cursorAfter(count);
  }

  expectFit(calls: Recording['calls']): Promise<void> | null {
    const { core, whole } = this.#plan;
    const span = rangeWithin(whole, core.prefix).range;
    const isInSpan = !this.#isElsewhere && callsWrite(calls, this.#context.clerk.prefix, span);
    return isInSpan ? this.#migrate() : null;
  }

  async #migrate(): Promise<void> {
    const { clerk } = this.#context;
    const reader = await readerFor(clerk, this.#plan.core);
    const own = scanPlanOf(clerk.scan({ prefix: '' }))?.core;
    this.#isElsewhere = own !== undefined && !isSameCluster(own, reader);
    if (this.#isElsewhere) return;
    if (this.#known !== null)
      await this.#migration.takeOver(this.#known, this.lastOrigin?.key ?? null);
    throw new SourceChange(this.#migration);
  }
}
