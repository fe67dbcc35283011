import { KvError } from '../../../api/index.ts';
import type { Step } from '../../../client/index.ts';
import { grouped } from '../../arguments.ts';
import { messageOf } from '../../failures.ts';
import { checkpointOf, encode, type Located, orderOf } from '../../format/index.ts';
import { withoutTimeout } from '../../holding.ts';
import { QUEUE_LIMITS } from '../limits.ts';
import { fenceOf } from '../moves.ts';
import { type WorkerContext, write } from './context.ts';
import type { HandlerScheduler } from './handler-scheduler.ts';

/** One call of a handler. */
export interface Call {
  readonly context: WorkerContext;
  readonly scheduler: HandlerScheduler;
  readonly taken: Located;
  /** It has the handler's signal. */
  readonly stop: AbortController;
  /** Aborts that signal if the job is lost. */
  readonly checkFence: () => Promise<void>;
  /** Ends the call, as if the handler had thrown this. */
  readonly interrupt: (reason: unknown) => void;
}

interface Row {
  readonly key: string;
  readonly value: string;
  /** Null for a row of this call. */
  readonly modRevision: number | null;
}

/**
 * A job's stored checkpoints. A later run must take the same branches as this one. So it gets the
 * values in the same order, and the errors that the handler has caught.
 */
export class CheckpointStore {
  /** Resolves when the stored rows are known. */
  readonly loaded: Promise<void>;
  readonly #call: Call;
  readonly #prefix: string;
  readonly #rows = new Map<string, Row>();
  #bytes = 0;
  /** The errors that this call has got, by name. */
  readonly #errors = new Map<string, { readonly error: unknown; stored: Promise<void> | null }>();
  readonly #due: { readonly rank: number; readonly deliver: () => void }[] = [];

  constructor(call: Call) {
    const { job, entry } = call.taken;
    this.#call = call;
    this.#prefix = call.context.keys.checkpointsOf(job.id, orderOf(entry.key));
    this.loaded = this.#load();
  }

  get(name: string): Row | null {
    return this.#rows.get(name) ?? null;
  }

  /** Makes room for a value. @throws KvError TOO_LARGE if the job has none. */
  reserve(name: string, value: string, modRevision: number | null = null): Row {
    const { checkpointsMax, checkpointBytesMax } = QUEUE_LIMITS;
    const row = { key: this.#prefix + name, value, modRevision };
    this.#bytes += Buffer.byteLength(value) - Buffer.byteLength(this.get(name)?.value ?? '');
    if (this.#rows.set(name, row).size <= checkpointsMax && this.#bytes <= checkpointBytesMax)
      return row;
    const [count, bytes] = [checkpointsMax, checkpointBytesMax].map(grouped);
    const most = `a job has at most ${count} checkpoints and sleeps, of ${bytes} bytes together`;
    throw new KvError('TOO_LARGE', `${this.#call.context.keys.what}: ${most}: split the job`);
  }

  /** Stores a row that has no writes of its own. */
  async put(name: string, value: string): Promise<void> {
    await this.#write({ put: this.reserve(name, value).key, value });
  }

  /** Resolves when the handler may see this outcome. @throws the error that the row holds. */
  async deliver(name: string): Promise<void> {
    const row = this.get(name);
    await new Promise<void>((deliver) => {
      this.#due.push({ rank: row?.modRevision ?? Number.MAX_SAFE_INTEGER, deliver });
      void this.#call.scheduler.turn().then(() =>
        this.#due
          .sort((a, b) => a.rank - b.rank)
          .shift()
          ?.deliver(),
      );
    });
    const { caught } = row?.modRevision == null ? {} : checkpointOf(this.#call.context.keys, row);
    if (caught === undefined) return;
    const error = Object.assign(new Error(), caught);
    this.#errors.set(name, { error, stored: Promise.resolve() });
    throw error;
  }

  noteError(name: string, error: unknown): void {
    this.#errors.set(name, { error, stored: null });
  }

  /** Call before a new checkpoint or sleep: the handler has caught the errors so far. */
  async keepErrors(): Promise<void> {
    const writes = Array.from(this.#errors, ([name, noted]) => {
      noted.stored ??= this.put(name, encode({ atMs: Date.now(), caught: fieldsOf(noted.error) }));
      return noted.stored;
    });
    await Promise.all(writes);
  }

  /** A handler that throws a checkpoint's error after all wants that checkpoint to run again. */
  async forgetErrors(thrown: unknown): Promise<void> {
    const { cause, errors } = Object(thrown);
    const rethrown = [thrown, cause, errors].flat();
    for (const [name, { error, stored }] of this.#errors) {
      if (stored !== null && rethrown.includes(error))
        await this.#write({ delete: this.#prefix + name });
    }
  }

  async #write(step: Step): Promise<void> {
    const { context, taken, stop, checkFence } = this.#call;
    const { signal } = stop;
    const request = { compares: [fenceOf(taken)], success: [step] };
    if (!(await write({ ...context, signal }, request)).succeeded) await checkFence();
    signal.throwIfAborted();
  }

  /** A lost job may have lost its checkpoints too, and must not repeat their effects. */
  async #load(): Promise<void> {
    const { context, stop, checkFence } = this.#call;
    for await (const entry of context.clerk.scan(
      { prefix: this.#prefix },
      withoutTimeout(stop.signal),
    )) {
      checkpointOf(context.keys, entry);
      this.reserve(entry.key.slice(this.#prefix.length), entry.value, entry.modRevision);
    }
    await checkFence();
    stop.signal.throwIfAborted();
  }
}

/** The plain fields of an error, such as `code` and `status`. */
function fieldsOf(error: unknown): Record<string, unknown> {
  const { errorCharactersMax, errorFieldsMax } = QUEUE_LIMITS;
  const own = typeof error === 'object' ? Object(error) : { message: messageOf(error) };
  const fields = Object.entries({ name: own.name, message: own.message, code: own.code, ...own })
    .filter(([, value]) => ['string', 'number', 'boolean'].includes(typeof value))
    .map(([name, value]) => [
      name,
      typeof value === 'string' ? value.slice(0, errorCharactersMax) : value,
    ]);
  return Object.fromEntries(fields.slice(0, errorFieldsMax));
}
