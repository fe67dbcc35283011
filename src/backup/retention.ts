import type { Life } from './life.ts';

/**
 * Deletes the objects that no restore from `fromMs` on needs, oldest first. It deletes them only
 * before an intact base that stays. Unfinished bases from before `abandonedMs` go too.
 */
export async function prune(
  life: Life,
  { fromMs, abandonedMs }: { readonly fromMs: number; readonly abandonedMs: number },
  signal: AbortSignal,
): Promise<void> {
  const bases = await life.bases();
  const kept = await life.newestUsable(bases.filter(({ wallMs }) => wallMs <= fromMs));
  const keptAt = bases.findIndex(({ folder }) => folder === kept?.folder);
  if (kept !== null && keptAt > 0) await life.checkParts(kept, signal);
  for (const [at, base] of bases.entries()) {
    if (signal.aborted) return;
    if (at < keptAt || (base.wallMs < abandonedMs && (await life.isUnfinished(base)))) {
      await life.deleteBase(base);
    }
  }
  if (kept !== null) await life.deleteLogBefore(kept.index, signal);
}
