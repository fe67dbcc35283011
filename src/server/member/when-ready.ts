import { abortable } from '../../io/index.ts';

interface Life {
  readonly ready: Promise<void>;
  readonly stopped: Promise<Error | null>;
}

/** See `Server.whenReady`. `ready` itself must not reject, because programs attach no handler. */
export async function whenReady({ ready, stopped }: Life, signal?: AbortSignal): Promise<void> {
  const end = await abortable(Promise.race([ready, stopped]), signal);
  if (end !== undefined) throw end ?? new Error('the member was closed before it knew a leader');
}
