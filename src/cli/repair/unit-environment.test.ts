import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { parseVariables, UNIT } from './unit-environment.ts';

test('variables are read as systemd reads them', () => {
  const text =
    `# A=1\r\n ; B=2\r\n C = "a b" \r\nD='x'\r\n` + 'E=a#b\r\nF=1,\\\r\n2\r\nexport G=1\r\nH=\r\n';
  expect(parseVariables(text)).toEqual({ C: 'a b', D: 'x', E: 'a#b', F: '1,2', H: '' });
});

test('the defaults are those of the packaged unit', () => {
  const unit = readFileSync(new URL('../../../packaging/quorate.service', import.meta.url), 'utf8');
  expect(unit).toContain(`QUORATE_NAME=%H QUORATE_DATA_DIR=${UNIT.dataDir} QUORATE_FOUNDING=all`);
  expect(unit).toContain(`EnvironmentFile=-${UNIT.file}`);
  expect(unit).toContain(`CacheDirectory=${UNIT.cacheDir.replace('/var/cache/', '')}`);
});
