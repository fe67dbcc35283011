import { expect, test } from 'vitest';
import { decodeRaisedCommand, encodeRaisedCommand, type RaisedCommand } from './raised.ts';

const SIZES = { requestBytesMax: 2 ** 21, txnOperationsMax: 256 };
const WITH_ROWS = { ...SIZES, txnRowsMax: 2 ** 14 };
const command = Uint8Array.of(0x0a);

test.each<[string, RaisedCommand]>([
  ['0600 80808001 8002 0a', { type: 'whole', limits: SIZES, command }],
  ['0680 80808001 8002 808001 0a', { type: 'whole', limits: WITH_ROWS, command }],
  ['0682 80808001 8002 808001 0700000000000000', { type: 'staged', limits: WITH_ROWS, id: 7n }],
])('the stored command %s keeps its meaning', (hex, raised) => {
  const bytes = Uint8Array.from(Buffer.from(hex.replaceAll(' ', ''), 'hex'));
  expect(decodeRaisedCommand(bytes)).toEqual(raised);
  expect(encodeRaisedCommand(raised)).toEqual(bytes);
});
