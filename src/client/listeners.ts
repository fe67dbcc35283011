import { EventEmitter } from 'node:events';
import { expected, expectFunction } from './arguments.ts';
import { runOutside } from './coordination/scopes.ts';

/** Listeners of a fixed set of events. A misspelt event is refused, since it would never come. */
export class Listeners<Events> {
  readonly #emitter = new EventEmitter();
  readonly #names: readonly string[];

  constructor(names: readonly (keyof Events & string)[]) {
    this.#names = names;
  }

  /** @throws KvError INVALID_ARGUMENT */
  on<E extends keyof Events & string>(name: E, listener: (event: Events[E]) => void): void {
    this.#check(name, listener);
    this.#emitter.on(name, listener);
  }

  /** @throws KvError INVALID_ARGUMENT */
  off<E extends keyof Events & string>(name: E, listener: (event: Events[E]) => void): void {
    this.#check(name, listener);
    this.#emitter.off(name, listener);
  }

  /**
   * Calls the listeners in a microtask, so one that throws or calls back cannot disturb the caller.
   * They do not belong to a lock whose work has begun the loop or the connection that emits.
   * Returns false if there are none.
   */
  emit<E extends keyof Events & string>(name: E, event: Events[E]): boolean {
    if (this.#emitter.listenerCount(name) === 0) return false;
    queueMicrotask(() => runOutside(() => this.#emitter.emit(name, event)));
    return true;
  }

  #check(name: string, listener: unknown): void {
    if (!this.#names.includes(name)) {
      throw expected('event', `one of ${this.#names.join(', ')}`, name);
    }
    expectFunction(listener, 'listener');
  }
}
