import type { ValueAs } from '../../client/index.ts';
import { refuseOptions } from '../../client/internal.ts';
import { check, FUNCTION } from '../../work/index.ts';
import type { Job, JobRun, WorkerContext } from './context.ts';

/**
 * The hidden method of a handler's second argument. A mark on the handler itself would get lost in
 * a function that wraps it.
 */
export const WORKFLOW = Symbol.for('quorate.workflow');

/**
 * Gives a handler the defaults that a workflow needs: `removedSteps: 'any'`, `nullAsUndefined`,
 * `freeSlotInBackoff` and `separateData`. An explicit `false` wins, and the worker's other handlers
 * keep their options. Use `race` in such a handler, and not `Promise.race`. Its losers begin no
 * attempt after the handler has returned. See docs/manual/WORKFLOWS.md.
 * @throws KvError INVALID_ARGUMENT if `handler` is no function.
 * @example
 * jobs.work(workflow(async (job, { waitFor }) => {
 *   const payment = await waitFor('paid', { timeoutMs: 86_400_000 });
 *   return payment === null ? 'unpaid' : 'paid';
 * }));
 */
export function workflow<
  Data = unknown,
  Result = unknown,
  D extends ValueAs = 'text',
  J = Job<Data>,
>(
  handler: (job: J, run: JobRun<D>) => Result | Promise<Result>,
): (job: J, run: JobRun<D>) => Result | Promise<Result> {
  check('workflow: handler', handler, FUNCTION);
  // biome-ignore lint/complexity/noArguments: a rest parameter would let the types accept options
  refuseOptions('workflow', [arguments[1]], 'give them to work');
  return function (this: unknown, ...given) {
    // A test's fake `run` lacks the method.
    Object(given[1])[WORKFLOW]?.();
    return handler.apply(this, given);
  };
}

/** The context of a run in a workflow. A worker's list of `removedSteps` is for other handlers. */
export function withWorkflowDefaults(context: WorkerContext): WorkerContext {
  const { freeSlotInBackoff = true, separateData = true } = context.options;
  const own = { removedSteps: 'any', freeSlotInBackoff, separateData } as const;
  return { ...context, nullAsUndefined: true, options: { ...context.options, ...own } };
}
