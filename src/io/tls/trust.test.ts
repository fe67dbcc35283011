import { readFileSync } from 'node:fs';
import { afterAll, expect, test } from 'vitest';
import { Authority } from '../testing/authority.ts';
import { readTrust } from './trust.ts';

const authority = new Authority();
afterAll(() => authority.remove());

test.each(['\r\n', '\r', '\r\r\n', '\r \n', '\r\n\r', '\n\n'])(
  'a trusted file may end its lines with %j',
  (end) => {
    const file = readFileSync(authority.caFile, 'latin1').repeat(2);
    const { ca, anchors } = readTrust(Buffer.from(file.replaceAll('\n', end), 'latin1'));
    expect([String(ca), anchors.length]).toEqual([String(readTrust(Buffer.from(file)).ca), 2]);
  },
);
