import type { X509Certificate } from 'node:crypto';

type Certificates = readonly X509Certificate[];

const USAGE_IDS = { serverAuth: '1.3.6.1.5.5.7.3.1', clientAuth: '1.3.6.1.5.5.7.3.2' } as const;

export type Usage = keyof typeof USAGE_IDS;

/** A certificate that lists no usages allows all. */
export function allowsUsage({ keyUsage }: X509Certificate, usage: Usage): boolean {
  return keyUsage?.includes(USAGE_IDS[usage]) ?? true;
}

/** The names are compared first, because a bundle may hold hundreds of authorities. */
export function isSignedBy(certificate: X509Certificate, authority: X509Certificate): boolean {
  return certificate.checkIssued(authority) && certificate.verify(authority.publicKey);
}

/** The authorities that have signed a certificate of the chain. */
export function signersOf(chain: Certificates, authorities: Certificates): Certificates {
  return authorities.filter((authority) => chain.some((each) => isSignedBy(each, authority)));
}

/** The authorities that are among `others`, or are linked to one of them by signatures. */
export function relatedAuthorities(authorities: Certificates, others: Certificates): Certificates {
  const related = new Set(others);
  // The loop also visits the authorities that it adds.
  for (const known of related) {
    for (const each of authorities) {
      if (related.has(each)) continue;
      const isSame = each.subject === known.subject && each.publicKey.equals(known.publicKey);
      if (isSame || isSignedBy(each, known) || isSignedBy(known, each)) related.add(each);
    }
  }
  return authorities.filter((each) => related.has(each));
}
