import { AsyncLocalStorage } from 'node:async_hooks';

/*
 * Tells a job's handler which locks and steps enclose the running code. A suspended run never
 * reaches its `finally`, so it would keep a lock for ever.
 */

/** A lock, a permit or a claim that is held, or a step that runs. */
export interface Scope {
  readonly what: string;
  /** A callback can have the context of a scope that ended long ago. */
  readonly isOpen: () => boolean;
  /** Its job's run has ended. The scope must release its key, and must never return. */
  isAbandoned?: boolean;
}

type Entered = { readonly scope: Scope; readonly serial: number };

const storage = new AsyncLocalStorage<readonly Entered[]>();
/** It stays 0 in a process without jobs, because the storage slows every promise on Node 20. */
let serial = 0;

/** Returns the argument for `scopesSince`. A lock around a whole worker is not a handler's lock. */
export function markScopes(): number {
  return ++serial;
}

/** The open scopes that were entered after the mark, outermost first. */
export function scopesSince(mark: number): Scope[] {
  return openScopes().flatMap((entered) => (entered.serial >= mark ? entered.scope : []));
}

export function runInScope<T>(scope: Scope, work: () => T): T {
  return serial === 0 ? work() : storage.run([...openScopes(), { scope, serial }], work);
}

/** The scope covers the rest of the calling function. Call this before the first `await`. */
export function enterScope(scope: Scope): void {
  if (serial > 0) storage.enterWith([...openScopes(), { scope, serial }]);
}

function openScopes(): Entered[] {
  return storage.getStore()?.filter(({ scope }) => scope.isOpen()) ?? [];
}
