import { ProtoReader, utf8String } from '../lib/index.ts';
import { MESSAGE_DEPTH_MAX, writeMessage } from './codec/writing.ts';
import type { ErrorCode } from './errors.ts';

/* A quota limits the total bytes of keys and values under a prefix. */

/** A change of one quota; `limitBytes` null deletes it. */
export interface QuotaChange {
  readonly prefix: Uint8Array;
  readonly limitBytes: number | null;
}

export interface Quota {
  readonly prefix: Uint8Array;
  readonly limitBytes: number;
  /** Bytes of the current keys and values. History does not count. */
  readonly usedBytes: number;
  /** Keys that were there before the quota are still being counted. */
  readonly isCounting: boolean;
}

const REFUSED = 'quota reached: ';

/** Characters of a prefix in an error. */
const SHOWN_MAX = 100;

/** The text of a refusal. */
export function quotaRefusal({ prefix, limitBytes }: Quota, wantedBytes: number): string {
  const text = utf8String(prefix) ?? String.fromCharCode(...prefix);
  const shown = text.length > SHOWN_MAX ? `${text.slice(0, SHOWN_MAX)}…` : text;
  return (
    `${REFUSED}keys under ${JSON.stringify(shown)} may take ${limitBytes} bytes, ` +
    `and would take ${wantedBytes}: delete some, or raise the limit (quorate quota set)`
  );
}

/**
 * Tells the two sources of NO_SPACE apart. A quota refusal comes from the state machine, so a retry
 * gets the same answer. A refusal by a full member says nothing about an earlier attempt.
 */
export function isQuotaRefusal(error: {
  readonly code: ErrorCode;
  readonly message: string;
}): boolean {
  return error.code === 'NO_SPACE' && error.message.startsWith(REFUSED);
}

export function encodeQuotaChange({ prefix, limitBytes }: QuotaChange): Uint8Array {
  return writeMessage((writer) => {
    writer.bytes(1, prefix);
    writer.uint(2, limitBytes ?? 0);
  });
}

/** @throws DecodeError on bytes that are not a ChangeQuotaRequest. */
export function decodeQuotaChange(bytes: Uint8Array): QuotaChange {
  const { prefix, limitBytes } = readQuota(new ProtoReader(bytes, MESSAGE_DEPTH_MAX));
  return { prefix, limitBytes: limitBytes || null };
}

export function encodeQuotas(quotas: readonly Quota[]): Uint8Array {
  return writeMessage((writer) => {
    for (const { prefix, limitBytes, usedBytes, isCounting } of quotas) {
      const begun = writer.begin(1);
      writer.bytes(1, prefix);
      writer.uint(2, limitBytes);
      writer.uint(3, usedBytes);
      writer.bool(4, isCounting);
      writer.end(begun);
    }
  });
}

/** @throws DecodeError on bytes that are not a QuotasResult. */
export function decodeQuotas(bytes: Uint8Array): readonly Quota[] {
  const reader = new ProtoReader(bytes, MESSAGE_DEPTH_MAX);
  const quotas: Quota[] = [];
  while (reader.next()) {
    if (reader.field === 1) quotas.push(reader.message(readQuota));
    else reader.skip();
  }
  return quotas;
}

function readQuota(reader: ProtoReader): Quota {
  const quota = { prefix: new Uint8Array(0), limitBytes: 0, usedBytes: 0, isCounting: false };
  while (reader.next()) {
    if (reader.field === 1) quota.prefix = reader.bytes().slice();
    else if (reader.field === 2) quota.limitBytes = reader.uint();
    else if (reader.field === 3) quota.usedBytes = reader.uint();
    else if (reader.field === 4) quota.isCounting = reader.bool();
    else reader.skip();
  }
  return quota;
}
