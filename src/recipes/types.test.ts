import { expectTypeOf, test } from 'vitest';
import { withVirtualCluster } from '../sim/app/index.ts';
import { expressOnce, type HttpRequest, type Job, type Run, type ScheduledRun } from './index.ts';

/* The compiler checks these. */

test('idempotency keys are strings', () => {
  expectTypeOf<(Job | Run | ScheduledRun)['key']>().toEqualTypeOf<string>();
});

test('the body of a request needs no annotation, and may have one', () =>
  withVirtualCluster(({ clerk }) => {
    const options = { scope: () => '' };
    expressOnce(clerk, options, ({ body }) => {
      expectTypeOf(body).toBeAny();
      return Response.json(body.cents);
    });
    type Order = HttpRequest & { body: { cents: number } };
    expressOnce(clerk, options, ({ body }: Order) => Response.json(body.cents));
  }));
