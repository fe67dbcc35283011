/** Long work. Other work may run at each `yield`, so a step should take well under 1 ms. */
export type Work<Result> = Generator<void, Result, void>;

/** Runs all steps without a pause. */
export function atOnce<Result>(work: Work<Result>): Result {
  let step = work.next();
  while (step.done !== true) step = work.next();
  return step.value;
}
