import type { Condition } from '../../client/index.ts';
import { untilChange, usagesOf } from '../../client/internal.ts';
import { withoutTimeout } from '../../work/index.ts';
import { GIVEN_ID_KEEP, type QueueSettings, type StoredJob, settingsOf } from '../format/index.ts';
import { QUEUE_LIMITS } from '../records/limits.ts';
import {
  chosenKeepMs,
  keepsHistory,
  type SettingsChanges,
  settingsWrite,
} from '../records/settings.ts';
import { accessOf, type WorkerContext, write } from './context.ts';

/*
 * A worker watches its queue's settings. A watch can lag, so each take and each final failure also
 * has the condition that they are unchanged. No worker therefore uses an old `keepMs`, or skips a
 * `failureQueue`, from the revision on that has stored it.
 */

/** A busy worker reads the usage of its quotas so often, if its jobs have given ids. */
const USAGE_PAUSE_MS = 1_000;

/** The settings among the options of one call of `work`. */
export interface OwnSettings {
  readonly changes: SettingsChanges;
  /** A worker that has lost its lease must not undo the settings of a newer one. */
  isStored: boolean;
}

interface Listener {
  readonly onChange: () => void;
  /** The error of such a task ends the worker. */
  readonly spawn: (task: Promise<unknown>) => void;
}

type Context = Pick<WorkerContext, 'clerk' | 'clock' | 'keys' | 'signal'>;

/** The settings as one worker knows them. */
export class WorkerSettings {
  present: QueueSettings = {};
  readonly #context: Context;
  readonly #own: OwnSettings;
  readonly #listener: Listener;
  /** That of the key; 0 while it is missing. */
  #modRevision = 0;
  #readRevision = 0;
  /** Null until a job needs the default for given ids. */
  #usage: { readonly atMs: number; readonly hasRoom: Promise<boolean> } | null = null;

  constructor(context: Context, own: OwnSettings, listener: Listener) {
    this.#context = context;
    this.#own = own;
    this.#listener = listener;
  }

  /** Holds while the store has `present`. */
  get unchanged(): Condition & { readonly modRevision: number } {
    return { key: this.#context.keys.settings, modRevision: this.#modRevision };
  }

  /** Also stores the worker's own settings: at its start, and after the key was deleted. */
  async refresh(): Promise<void> {
    const { keys } = this.#context;
    for (;;) {
      const { entries, revision } = await accessOf(this.#context).range(keys.settings);
      const [entry = null] = entries;
      const mustStore = entry === null || !this.#own.isStored;
      const request = mustStore ? settingsWrite(keys, entry, this.#own.changes) : null;
      const isStored = request === null || (await write(this.#context, request)).succeeded;
      this.#own.isStored ||= isStored;
      if (request !== null) continue;
      if (revision <= this.#readRevision) return;
      this.#readRevision = revision;
      const modRevision = entry?.modRevision ?? 0;
      if (modRevision === this.#modRevision) return;
      this.present = entry === null ? {} : settingsOf(keys, entry);
      this.#modRevision = modRevision;
      return this.#listener.onChange();
    }
  }

  async follow(): Promise<never> {
    const { clerk, keys, signal } = this.#context;
    for (;;) {
      const after = this.#readRevision;
      await untilChange(clerk, { span: keys.settings, after, signal }, () => true);
      await this.refresh();
    }
  }

  /** The read of the usage shares the take's message, so that no completion waits for it. */
  beforeTake(): void {
    const { clock } = this.#context;
    if (this.#usage !== null && clock.nowMs() - this.#usage.atMs >= USAGE_PAUSE_MS)
      void this.#readUsage();
  }

  keepsHistory(job: StoredJob): boolean {
    return keepsHistory(job, this.present);
  }

  /** The time for which the id of this job stays taken after its completion. */
  keepMsOf(job: StoredJob): number | Promise<number> {
    const chosenMs = chosenKeepMs(job, this.present);
    if (chosenMs !== null || job.keepMs !== GIVEN_ID_KEEP) return chosenMs ?? QUEUE_LIMITS.keepMs;
    return (this.#usage?.hasRoom ?? this.#readUsage()).then((hasRoom) =>
      hasRoom ? QUEUE_LIMITS.givenIdKeepMs : QUEUE_LIMITS.keepMs,
    );
  }

  #readUsage(): Promise<boolean> {
    const { clerk, clock, keys, signal } = this.#context;
    const shareMax = QUEUE_LIMITS.givenIdQuotaShareMax;
    const hasRoom = usagesOf(clerk, keys.root, withoutTimeout(signal)).then((usages) =>
      usages.every((each) => each.usedBytes <= shareMax * each.limitBytes),
    );
    this.#usage = { atMs: clock.nowMs(), hasRoom };
    this.#listener.spawn(hasRoom);
    return hasRoom;
  }
}
