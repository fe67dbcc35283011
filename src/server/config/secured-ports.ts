import type { AllowedNames, Io, TlsMaterial } from '../../io/index.ts';
import { assert } from '../../lib/index.ts';
import type { Closers } from '../base/closers.ts';
import type { UrlAddress } from '../settings/url.ts';
import { openPortTls, type PortTls, type ServerTls } from './tls.ts';

/** The TLS settings of a door. */
export interface DoorTls {
  readonly material: TlsMaterial;
  /** Clients must show a certificate of the trusted authority. */
  readonly askCertificate: boolean;
  /** Clients without a certificate are accepted, too. */
  readonly mayShowNone: boolean;
  readonly allowed: AllowedNames;
}

/** The earliest expiry among a port's certificates. */
export interface CertificateEnd {
  readonly port: 'client' | 'peer';
  /** Milliseconds since 1970. */
  readonly expiresMs: number;
}

/** A port's TLS, and the certificates in force there. */
export interface Secured {
  readonly tls: PortTls;
  readonly material: TlsMaterial;
}

/** The ports that speak TLS. */
export interface SecuredPorts {
  readonly client: Secured | null;
  readonly peer: Secured | null;
}

interface SecuringParts {
  readonly tls: ServerTls;
  readonly io: Io;
  readonly closers: Closers;
}

/** Reads the certificates, and checks them periodically until `closers` are called. */
export async function openSecured({ tls, io, closers }: SecuringParts): Promise<SecuredPorts> {
  const open = async (port: PortTls | null): Promise<Secured | null> => {
    if (port === null) return null;
    const material = await openPortTls(port, io);
    closers.add(async () => material.close());
    return { tls: port, material };
  };
  return { client: await open(tls.client), peer: await open(tls.peer) };
}

/** Null: it speaks no TLS. */
export function tlsOf(place: UrlAddress, { client }: SecuredPorts): DoorTls | null {
  if (!place.tls) return null;
  assert(client !== null, 'an https URL without certificates');
  const { tls, material } = client;
  const { askCertificate, mayShowNone, allowed } = tls;
  return { material, askCertificate, mayShowNone, allowed };
}

/** The earliest certificate expiry of each port. */
export function certificateEnds(secured: SecuredPorts): CertificateEnd[] {
  return (['client', 'peer'] as const).flatMap((port) => {
    const material = secured[port]?.material;
    return material === undefined ? [] : [{ port, expiresMs: material.current.firstEnd.expiresMs }];
  });
}
