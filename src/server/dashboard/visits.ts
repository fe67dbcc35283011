import { type Calls, refuse, serveSite } from '../../dashboard/index.ts';
import type { EtcdMember } from '../../etcd/index.ts';
import { type GrpcMethod, unaryMethod } from '../../grpc/index.ts';
import type { Methods } from '../access/gate.ts';
import { addMember, changeKey, type Edit, moveLeader } from './edits.ts';
import { historyOf, listKeys, valueAt } from './keys.ts';
import { DASHBOARD_LIMITS } from './limits.ts';
import type { Guard, Sources, Visit } from './open.ts';
import { Pacer, type Scan } from './pacer.ts';
import { PageCall } from './page-call.ts';
import { Reader } from './reader.ts';
import { jsonLine, Request } from './request.ts';
import { Viewers } from './viewers.ts';

/** The methods' name in the access table and the audit log. They are not served by gRPC. */
const SERVICE = '/dashboard/';

interface Asked extends Edit {
  readonly paced: <Result>(scan: Scan<Result>) => Promise<Result>;
}

const CALLS: { [Name in keyof Calls]: (asked: Asked) => Promise<ReturnType<Calls[Name]>> } = {
  List: ({ seen, request, paced }) =>
    paced(listKeys(new Reader(seen), request.prefix('key'), request.prefix('from'))),
  History({ seen, request, paced }) {
    const from = request.has('from') ? request.changeId('from') : null;
    return paced(historyOf(new Reader(seen), request.key(), from));
  },
  Value: async ({ seen, request }) => ({
    value: valueAt(new Reader(seen), request.key(), request.changeId('id')),
  }),
  Put: (asked) => changeKey('put', asked),
  Append: (asked) => changeKey('append', asked),
  Delete: (asked) => changeKey('delete', asked),
  MoveLeader: moveLeader,
  AddMember: addMember,
};

/** Returns the handler of all requests to the dashboard. */
export function openVisits(sources: Sources, guard: Guard): (visit: Visit) => Promise<void> {
  const pacer = new Pacer(sources.io.clock);
  // The live views have their own pacer, so that a click does not wait behind them.
  const viewers = new Viewers(sources, new Pacer(sources.io.clock));
  const methods = guard((seen: EtcdMember): Methods => {
    const all = new Map<string, GrpcMethod>();
    for (const [name, handle] of Object.entries(CALLS)) {
      const method = unaryMethod(async (body, { signal }) => {
        const paced: Asked['paced'] = (scan) => pacer.run(scan, () => !signal.aborted);
        return jsonLine(await handle({ sources, seen, request: Request.parse(body), paced }));
      });
      all.set(SERVICE + name, method);
    }
    return all.set(`${SERVICE}Follow`, {
      type: 'serverStream',
      open: (body, _call, stream) => viewers.add(seen, Request.parse(body).view(), stream),
    });
  });
  return async (visit) => {
    const { exchange, body } = visit;
    if (visit.closed.aborted) return;
    if (visit.stopping.aborted) return refuse(exchange, 503, 'this member is stopping');
    await serveSite(exchange, hostsOf(sources), (name) => {
      const method = methods.get(SERVICE + name);
      if (method === undefined) return refuse(exchange, 404, 'not found');
      if (body === null) {
        const text = `a request has at most ${DASHBOARD_LIMITS.requestBytesMax} bytes`;
        return refuse(exchange, 413, `${text}: use a smaller value`);
      }
      new PageCall(SERVICE + name, visit, sources.onDefect).run(method, body);
    });
  };
}

/** The names that the operator gave this member. The default `*` of the list does not count. */
function hostsOf({ config, member }: Sources): readonly string[] {
  const self = member.etcd.members().find(({ memberId }) => memberId === config.memberId);
  const urls = (self?.clientUrls ?? []).filter((url) => URL.canParse(url));
  return [
    ...urls.map((url) => new URL(url).hostname),
    ...[...config.listenClients, ...config.listenMore].map(({ host }) => host),
    ...config.hostWhitelist,
  ].map((host) => host.toLowerCase());
}
