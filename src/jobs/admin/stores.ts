import type { QueueStore } from '../records/access.ts';

/** The same store as a plain object, whose methods a caller may replace. */
export function forwarding(store: QueueStore): QueueStore {
  return {
    range: (span, options) => store.range(span, options),
    scan: (span, options) => store.scan(span, options),
    txn: (request, options) => store.txn(request, options),
    ...(store.accepts && { accepts: store.accepts }),
  };
}

/** A store whose lists have only the jobs that both this test and its own accept. */
export function accepting(store: QueueStore, test: Required<QueueStore>['accepts']): QueueStore {
  return {
    ...forwarding(store),
    accepts: async (place) => (await store.accepts?.(place)) !== false && (await test(place)),
  };
}
