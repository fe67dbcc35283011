import type { Hello } from '../../api/index.ts';
import { backoffMs, type Clock, type Timer } from '../../io/index.ts';
import { CLERK_LIMITS } from '../limits.ts';
import type { ChannelFactory, ClerkChannel } from './channel.ts';
import { wantsLogin } from './credentials.ts';
import type { Place, Roster } from './roster.ts';

interface RefreshParts {
  readonly clock: Clock;
  readonly channels: ChannelFactory;
  readonly roster: Roster;
  /** True if the hello comes from the clerk's cluster. */
  readonly isKnown: (hello: Hello) => boolean;
}

/**
 * Keeps the addresses of the members current while a clerk has neither work nor a connection.
 * Otherwise all members that it knows could be replaced before its next call. It reads one member's
 * hello from time to time, and hangs up. Its pauses keep no process alive.
 */
export class RosterRefresh {
  readonly #parts: RefreshParts;
  #timer: Timer | null = null;
  #channel: ClerkChannel | null = null;
  #rounds = 0;

  constructor(parts: RefreshParts) {
    this.#parts = parts;
  }

  start(): void {
    if (this.#timer !== null) return;
    this.#rounds = 0;
    this.#pause();
  }

  /** Safe to call twice. */
  stop(): void {
    this.#timer?.cancel();
    this.#timer = null;
    this.#channel?.close();
    this.#channel = null;
  }

  #pause(): void {
    const { clock, roster } = this.#parts;
    const round = this.#rounds++;
    const pauseMs = backoffMs(round, CLERK_LIMITS.refreshPause);
    this.#timer = clock.setTimer(pauseMs, () => this.#ask(roster.ranked(round)));
    this.#timer.unref?.();
  }

  /** Tries the places in turn, until one answers. */
  #ask([place, ...others]: readonly Place[]): void {
    const { clock, channels, roster, isKnown } = this.#parts;
    this.stop();
    if (place === undefined) return this.#pause();
    const next = (): void => this.#ask(others);
    this.#timer = clock.setTimer(CLERK_LIMITS.refreshTimeoutMs, next);
    this.#channel = channels.open(place.endpoint, {
      onHello: (hello) => {
        if (!isKnown(hello)) return next();
        roster.learn(hello.memberUrls ?? [], hello.part === 'leads');
        this.#ask([]);
      },
      onReplies: () => {},
      // The next call reports a refused login. Repeating it here would only look like guessing.
      onClose: ({ code }) => (wantsLogin(code) ? this.stop() : next()),
    });
  }
}
