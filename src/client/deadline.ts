import type { Clock, Timer } from '../io/index.ts';

/** A timer that fires more than this many milliseconds late indicates a process pause. */
const STOOD_STILL_MS = 20;
/** Event loop turns for reading pending input. Each reads up to 2 MiB per socket. */
const READING_TURNS = 8;

/**
 * Calls `run` after the delay, once the input received by then has been read. Node runs timers
 * before it reads sockets. After a long computation, a call could otherwise time out although its
 * answer has arrived. `lateMs` is how late the timer fired.
 */
export function setDeadline(clock: Clock, delayMs: number, run: (lateMs: number) => void): Timer {
  const dueMs = clock.nowMs() + delayMs;
  let isCancelled = false;
  const timer = clock.setTimer(delayMs, () => {
    const lateMs = Math.max(0, clock.nowMs() - dueMs);
    let turns = lateMs > STOOD_STILL_MS ? READING_TURNS : 1;
    const read = (): void => {
      if (isCancelled) return;
      if (--turns > 0) clock.defer(read);
      else run(lateMs);
    };
    clock.defer(read);
  });
  return {
    cancel() {
      isCancelled = true;
      timer.cancel();
    },
  };
}
