import type { SettingValues } from '../../server/settings/index.ts';

/**
 * Warnings about settings that ask for safety, but apply only together with another one.
 */
export function idleSettings(settings: SettingValues): string[] {
  const has = (name: keyof SettingValues): boolean =>
    !['', 'false'].includes(`${settings[name] ?? ''}`);
  const hasTls =
    has('cert-file') || has('auto-tls') || has('peer-cert-file') || has('peer-auto-tls');
  const rows: [names: (keyof SettingValues)[], isMet: boolean, need: string][] = [
    [
      ['peer-client-cert-auth', 'peer-cert-allowed-cn', 'peer-cert-allowed-hostname'],
      has('peer-trusted-ca-file'),
      'https peer URLs and --peer-trusted-ca-file',
    ],
    [['client-cert-allowed-hostname'], has('trusted-ca-file'), '--trusted-ca-file'],
    [['cipher-suites'], hasTls, 'https URLs'],
    // etcd's sample file sets the default version.
    [['tls-min-version'], hasTls || !`${settings['tls-min-version']}`.endsWith('3'), 'https URLs'],
    [['audit-log-level'], has('audit-log'), '--audit-log'],
  ];
  return rows.flatMap(([names, isMet, need]) =>
    isMet ? [] : names.filter(has).map((name) => `--${name} has no effect without ${need}`),
  );
}
