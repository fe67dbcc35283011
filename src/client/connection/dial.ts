import { connect as connectPlain, isIP, type Socket } from 'node:net';
import {
  connect as connectTls,
  createSecureContext,
  type SecureContext,
  type TLSSocket,
} from 'node:tls';
import { KvError } from '../../api/index.ts';
import { type OptionNames, TLS_PROTOCOL } from '../../io/index.ts';
import { asError } from '../../lib/index.ts';
import type { Endpoint } from './endpoint.ts';

/** Trust and client identity for `https` endpoints. All values are PEM. */
export interface ClerkTls {
  /** Trusted certificate authorities. Default: Node's built-in ones. */
  readonly ca?: string | Uint8Array;
  /** The client certificate with its intermediates, sent if a member asks for one. */
  readonly cert?: string | Uint8Array;
  readonly key?: string | Uint8Array;
  /** Skip certificate verification. For tests only. Default: false. */
  readonly insecureSkipVerify?: boolean;
}

export const TLS_NAMES: OptionNames<ClerkTls> = {
  ca: true,
  cert: true,
  key: true,
  insecureSkipVerify: true,
};

/** A socket that is connecting. */
export interface Dialled {
  readonly socket: Socket;
  /** Explains why HTTP/2 could not start; null if there is nothing to add. */
  problem(error: Error | null): string | null;
}

/** Opens a plain or TLS socket. Failures arrive as its `error` event. */
export type Dial = (endpoint: Endpoint) => Dialled;

/** @throws KvError INVALID_ARGUMENT for keys and certificates that cannot be used. */
export function dialer(tls: ClerkTls | undefined): Dial {
  const context = tls === undefined ? undefined : contextOf(tls);
  return ({ host, port, tls: secure }) => {
    if (!secure) return plain(connectPlain({ host, port, noDelay: true }));
    const socket = connectTls({
      host,
      port,
      // An IP address must not be sent as a server name (RFC 6066, section 3).
      servername: isIP(host) === 0 ? host : '',
      ALPNProtocols: ['h2'],
      rejectUnauthorized: tls?.insecureSkipVerify !== true,
      secureContext: context,
    });
    return secured(socket.setNoDelay(true));
  };
}

function plain(socket: Socket): Dialled {
  return {
    socket,
    problem: (error: (Error & Facts) | null) =>
      error?.code === 'ERR_HTTP2_ERROR'
        ? 'does not speak HTTP/2 without TLS: is it an https:// endpoint?'
        : null,
  };
}

function secured(socket: TLSSocket): Dialled {
  let isSecure = false;
  let failure: (Error & Facts) | null = null;
  socket.once('secureConnect', () => {
    isSecure = true;
  });
  socket.on('error', (error) => {
    failure ??= error;
  });
  return {
    socket,
    problem() {
      const { code, reason, message } = failure ?? {};
      if (isSecure) {
        // The client certificate is sent in the handshake's last flight.
        return failure === null || code === 'ECONNRESET'
          ? 'hung up after the TLS handshake: it may not accept the certificate shown (see its log)'
          : null;
      }
      if (NO_TLS.has(reason ?? '')) return 'does not speak TLS: is it an http:// endpoint?';
      const isSystem = failure === null || SYSTEM_CODE.test(String(code));
      if (isSystem) return null;
      // Use OpenSSL's reason, because its message is full of addresses. Node's message is readable.
      return `TLS: ${String(code).startsWith('ERR_SSL_') ? reason : message}`;
    },
  };
}

/** Fields that Node and OpenSSL add to errors. */
interface Facts {
  readonly code?: unknown;
  readonly reason?: unknown;
}

/** OpenSSL's reasons when it receives plain text instead of TLS. */
const NO_TLS: ReadonlySet<unknown> = new Set(['wrong version number', 'packet length too long']);
/** The operating system's names: ECONNREFUSED, ETIMEDOUT, EAI_AGAIN, … */
const SYSTEM_CODE = /^E(AI_)?[A-Z]+$/;

function contextOf({ ca, cert, key }: ClerkTls): SecureContext {
  if ((cert === undefined) !== (key === undefined)) {
    throw new KvError('INVALID_ARGUMENT', 'tls: give both certificate and key, or neither');
  }
  try {
    return createSecureContext({
      ...TLS_PROTOCOL,
      ...(ca === undefined ? {} : { ca: Buffer.from(ca) }),
      ...(cert === undefined ? {} : { cert: Buffer.from(cert) }),
      ...(key === undefined ? {} : { key: Buffer.from(key) }),
    });
  } catch (cause) {
    const said = asError(cause).message;
    throw new KvError('INVALID_ARGUMENT', `tls: cannot be used: ${said}`, { cause });
  }
}
