/** The .proto file as protobufjs reads it, and our values in the shape that protobufjs gives. */
import { fileURLToPath } from 'node:url';
import protobuf from 'protobufjs';
import {
  type Answer,
  type ChangeEvent,
  type Command,
  type Compare,
  ERRORS,
  type ExecuteReply,
  type ExecuteRequest,
  type KeyRange,
  type MemberStatus,
  type Query,
  type Range,
  type RangeOrder,
  rangeEndOf,
} from '../index.ts';

export const schema = protobuf.loadSync(
  fileURLToPath(new URL('../../../proto/quorate/v1/quorate.proto', import.meta.url)),
);

export function messageType(name: string): protobuf.Type {
  return schema.lookupType(`quorate.v1.${name}`);
}

/** Re-encodes what protobufjs understood of the bytes. */
export function reencode(type: protobuf.Type, bytes: Uint8Array): Uint8Array {
  return type.encode(type.decode(bytes)).finish();
}

/** Decodes with protobufjs to plain data: 64-bit numbers as decimal strings, bytes as hex. */
export function understood(type: protobuf.Type, bytes: Uint8Array): unknown {
  const object = type.toObject(type.decode(bytes), { longs: String, enums: String });
  return plain(object);
}

type Plain = { [name: string]: unknown };

/** Our value with the field names of the .proto file, without default values. */
function plain(value: unknown): unknown {
  if (value instanceof Uint8Array) return `0x${Buffer.from(value).toString('hex')}`;
  if (Array.isArray(value)) return value.map(plain);
  if (typeof value === 'object' && value !== null) {
    return Object.fromEntries(
      Object.entries(value)
        .filter(([, each]) => each !== null && each !== undefined)
        .map(([name, each]) => [name, plain(each)]),
    );
  }
  return typeof value === 'number' || typeof value === 'bigint' ? String(value) : value;
}

/** Leaves out the fields that hold a default, as proto3 does, except those named. */
function message(fields: Plain, present: readonly string[] = []): Plain {
  return Object.fromEntries(
    Object.entries(fields).filter(([name, value]) => {
      if (value === null || value === undefined) return false;
      if (present.includes(name)) return true;
      const empty =
        value instanceof Uint8Array || Array.isArray(value) || typeof value === 'string';
      return empty ? (value as { length: number }).length > 0 : !DEFAULTS.includes(value);
    }),
  );
}

const DEFAULTS: readonly unknown[] = [0, 0n, false];

function rangeFields(range: KeyRange): Plain {
  return { key: range.from, rangeEnd: rangeEndOf(range) };
}

type Body = { readonly type: string };

/** An operation, query or result without its `type`, its parts translated. */
function fieldsOf(body: Body): Plain {
  if (body.type === 'jobs' || body.type === 'readJobs') return queuePlain(body);
  const { type: _type, range, order, bounds, ...rest } = body as Body & Partial<Range>;
  const fields: Plain = range === undefined ? { ...rest } : { ...rangeFields(range), ...rest };
  if (order !== undefined) fields['order'] = orderPlain(order);
  if (bounds !== undefined) Object.assign(fields, bounds);
  for (const name of ['success', 'failure', 'results']) {
    const list = fields[name];
    if (Array.isArray(list)) fields[name] = list.map(oneof);
  }
  const { compares } = fields;
  if (Array.isArray(compares)) fields['compares'] = compares.map(comparePlain);
  for (const name of ['kvs', 'prevKvs']) {
    const list = fields[name];
    if (Array.isArray(list)) fields[name] = list.map((kv: Plain) => message(kv));
  }
  const { events } = fields;
  if (Array.isArray(events)) fields['events'] = events.map(eventPlain);
  for (const name of ['prevKv', 'leader']) {
    const inner = fields[name];
    if (typeof inner === 'object' && inner !== null) fields[name] = message(inner as Plain);
  }
  return message(fields, ['lastAnswer', 'answer']);
}

/** The prefix of each enum's names, and its default. */
const QUEUE_ENUMS: Readonly<Record<string, readonly [prefix: string, initial: string]>> = {
  keepHistory: ['KEEP_HISTORY', 'unset'],
  outcome: ['JOB_OUTCOME', 'ok'],
  list: ['JOB_LIST', 'all'],
  state: ['JOB_STATE', 'ready'],
  'restore.state': ['RESTORED_STATE', 'pending'],
  'end.state': ['JOB_END', 'done'],
};

/** A step of a queue, its result, or any message inside them. */
function queuePlain({ type, ...rest }: Plain): Plain {
  const translated = (name: string, value: unknown): unknown => {
    const [prefix, initial] = QUEUE_ENUMS[`${type}.${name}`] ?? QUEUE_ENUMS[name] ?? [];
    if (prefix !== undefined)
      return value === initial ? null : `${prefix}_${constantCase(String(value))}`;
    if (!Array.isArray(value) || ['ids', 'awaits', 'counts'].includes(name)) return value;
    return value.map((item) =>
      name === 'moves' ? { [item.type]: queuePlain(item) } : queuePlain(item),
    );
  };
  const fields = Object.entries(rest).map(([name, value]) => [name, translated(name, value)]);
  return message(Object.fromEntries(fields), ['delayMsMax']);
}

function oneof(body: Body): Plain {
  return { [body.type]: fieldsOf(body) };
}

function comparePlain({ range, relation, operand }: Compare): Plain {
  return message(
    {
      ...rangeFields(range),
      relation: relation === 'equal' ? null : constantCase(relation),
      [operand.target]:
        operand.target === 'job'
          ? message({ id: operand.id, value: operand.value })
          : operand.value,
    },
    [operand.target],
  );
}

function eventPlain({ type, kv, prevKv }: ChangeEvent): Plain {
  const all = {
    type: type === 'put' ? null : constantCase(type),
    kv: message({ ...kv }),
    prevKv: prevKv === null ? null : message({ ...prevKv }),
  };
  return message(all);
}

function orderPlain({ target, descending }: RangeOrder): Plain {
  return message({ target: target === 'key' ? null : constantCase(target), descending });
}

function constantCase(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => `_${letter}`).toUpperCase();
}

export function commandPlain(command: Command): unknown {
  if (command.type !== 'operation') return plain(oneof(command));
  const session = command.session === null ? {} : { session: message({ ...command.session }) };
  return plain({ ...session, ...oneof(command.operation) });
}

export function answerPlain(answer: Answer): unknown {
  if (answer.type === 'resolve') {
    const state = answer.state === 'notExecuted' ? null : constantCase(answer.state);
    const { type: _type, ...fields } = answer;
    return plain({ resolve: message({ ...fields, state }, ['answer']) });
  }
  if (answer.type === 'error') {
    return plain({ error: { ...fieldsOf(answer), code: ERRORS[answer.code].number } });
  }
  return plain(oneof(answer));
}

function queryPlain({ serializable, page, query }: Query): Plain {
  return message({ serializable, page, ...oneof(query) });
}

function bodyPlain(body: ExecuteRequest['body']): Plain {
  if (body.type === 'command') return { command: body.command };
  return body.type === 'query' ? { query: queryPlain(body.query) } : { withdrawal: {} };
}

export function requestsPlain(requests: readonly ExecuteRequest[]): unknown {
  const list = requests.map(({ id, body }) => message({ id, ...bodyPlain(body) }, ['command']));
  return plain(message({ requests: list }));
}

export function replyPlain(reply: ExecuteReply): unknown {
  if (reply.type === 'hello') {
    const { type: _type, part, isNews = false, ...hello } = reply;
    const told = message(part === undefined ? hello : { ...hello, part: constantCase(part) });
    return plain(isNews ? { news: told } : { hello: told });
  }
  return plain(message({ replies: reply.replies.map((each) => message({ ...each })) }));
}

export function statusPlain(status: MemberStatus): unknown {
  const role = status.role === 'follower' ? null : constantCase(status.role);
  const leader = status.leader === null ? null : message({ ...status.leader });
  const preference = status.preference ? message({ ...status.preference }) : null;
  return plain(message({ ...status, role, leader, preference }));
}
