import type { KeyValueMessage } from '../api/etcd/common.ts';
import { RANGE_RESPONSE } from '../api/etcd/kv.ts';
import type { MessageSource } from '../grpc/index.ts';
import type { Draft } from '../lib/index.ts';
import { concatBytes } from '../lib/index.ts';
import type { EtcdContext } from './context.ts';
import { errorOf, etcdError } from './errors.ts';
import type { ChangeId } from './file/state-rows.ts';
import { fieldBytes, type RangePlan } from './range-plan.ts';

/**
 * The parts of a message: encoded bytes, and plans that stand in for `RangeResponse.kvs`. Protobuf
 * fields can be concatenated, so each part is itself a message.
 */
export type Parts = readonly (Uint8Array | RangePlan)[];

/** Nests the parts in a field of another message. The field number must be below 16. */
export function nested(field: number, parts: Parts): Parts {
  return [fieldHead(field, lengthOf(parts)), ...parts];
}

/** The tag and length that precede a field's bytes. */
export function fieldHead(field: number, length: number): Uint8Array {
  const head = new Uint8Array(fieldBytes(length) - length);
  head[0] = (field << 3) | 2;
  let rest = length;
  for (let at = 1; at < head.length; at++, rest = Math.floor(rest / 0x80)) {
    head[at] = (rest % 0x80) | (at === head.length - 1 ? 0 : 0x80);
  }
  return head;
}

function lengthOf(parts: Parts): number {
  return parts.reduce((sum, part) => sum + ('changes' in part ? part.bytes : part.length), 0);
}

/**
 * Builds the message from the history on demand. A piece holds whole keys. Encoded parts join the
 * keys before them, because Kubernetes stops reading a RangeStream at the last key of its page.
 */
export class PlannedMessage implements MessageSource {
  readonly length: number;
  readonly #context: EtcdContext;
  readonly #parts: Parts;
  #part = 0;
  /** The next change of the present part. */
  #change = 0;

  constructor(context: EtcdContext, parts: Parts) {
    this.#context = context;
    this.#parts = parts;
    this.length = lengthOf(parts);
  }

  next(): Uint8Array {
    const pieces: Uint8Array[] = [];
    let bytesLeft = this.#context.limits.readPageBytesMax;
    for (;;) {
      const part = this.#parts[this.#part];
      if (part === undefined || (bytesLeft <= 0 && 'changes' in part)) break;
      const piece = 'changes' in part ? this.#keys(part, bytesLeft) : part;
      pieces.push(piece);
      bytesLeft -= piece.length;
      if ('changes' in part && this.#change < part.changes.length) break;
      this.#part++;
      this.#change = 0;
    }
    return pieces.length === 1 ? (pieces[0] as Uint8Array) : concatBytes(pieces);
  }

  later(proceed: () => void): void {
    this.#context.pacer.schedule('awaited', proceed);
  }

  close(): void {}

  /** The next keys of a plan, at least one if there are any. */
  #keys({ changes, keysOnly }: RangePlan, bytesMax: number): Uint8Array {
    const kvs: Draft<KeyValueMessage>[] = [];
    let bytesLeft = bytesMax;
    while (bytesLeft > 0 && this.#change < changes.length) {
      const kv = this.#key(changes.at(this.#change++), keysOnly);
      kvs.push(kv);
      bytesLeft -= (kv.value?.length ?? 0) + Math.max(KEY_BYTES, kv.key?.length ?? 0);
    }
    return RANGE_RESPONSE.encode({ kvs });
  }

  #key(by: ChangeId, keysOnly: boolean): Draft<KeyValueMessage> {
    const rows = this.#context.member.rows();
    if (rows === null) throw errorOf({ code: 'STOPPING', message: '' });
    const change = rows.changeOf(by);
    if (change === null || change.after === null) throw OVERTAKEN;
    const { createRevision, version, lease, value } = change.after;
    return {
      key: change.key,
      create_revision: createRevision,
      mod_revision: by.revision,
      version,
      lease: lease ?? 0n,
      ...(keysOnly ? {} : { value }),
    };
  }
}

/** Least cost of a key in a piece, besides its value, in bytes. */
const KEY_BYTES = 512;

export const OVERTAKEN = etcdError('UNAVAILABLE', 'the answer was compacted before it was read');
