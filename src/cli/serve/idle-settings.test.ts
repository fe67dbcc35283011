import { expect, test } from 'vitest';
import { resolveSettings, type Texts } from '../serve-settings.ts';
import { idleSettings } from './idle-settings.ts';

test.each<[Texts, Texts]>([
  [{ 'peer-client-cert-auth': 'true' }, { 'peer-client-cert-auth': 'false' }],
  [{ 'peer-cert-allowed-cn': 'a' }, { 'peer-trusted-ca-file': 'ca' }],
  [{ 'client-cert-allowed-hostname': 'a' }, { 'trusted-ca-file': 'ca' }],
  [{ 'tls-min-version': 'TLS1.3' }, { 'auto-tls': 'true' }],
  [{ 'audit-log-level': 'all' }, { 'audit-log': 'stderr' }],
])('%o gets a warning, but not with %o', (alone, more) => {
  const warnings = (flags: Texts) => idleSettings(resolveSettings(flags, {}).settings);
  expect(warnings(alone)).toEqual([
    expect.stringContaining(`--${Object.keys(alone)} has no effect`),
  ]);
  expect(warnings({ ...alone, ...more })).toEqual([]);
});
