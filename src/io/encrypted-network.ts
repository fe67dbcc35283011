import { connect as connectTls } from 'node:tls';
import type { Clock } from './clock.ts';
import { hostLookup } from './host-lookup.ts';
import type { Log } from './log.ts';
import type { Address, Connection, Listener, Network } from './network.ts';
import {
  failedConnection,
  remoteOf,
  SocketConnection,
  type SocketKind,
  startListening,
} from './socket-connection.ts';
import type { TlsMaterial } from './tls/material.ts';
import { ALL_NAMES } from './tls/rules.ts';
import { createTlsServer } from './tls/server.ts';

export interface EncryptedNetworkOptions {
  /** Its certificate may be self-signed. */
  readonly material: TlsMaterial;
  readonly clock: Clock;
  readonly log: Log;
}

/** Every host is trusted, as without TLS. */
const UNPROVEN: SocketKind = { openEvent: 'secureConnect', provesHost: () => true };

/**
 * TLS without authentication. It stops eavesdroppers, but not active attackers. etcd:
 * `--peer-auto-tls`.
 */
export function encryptedNetwork({ material, clock, log }: EncryptedNetworkOptions): Network {
  return {
    listen(address: Address, onConnection): Promise<Listener> {
      const rules = { askCertificate: false, allowed: ALL_NAMES, protocols: [] };
      const server = createTlsServer({ material, ...rules, clock, log }, (socket) => {
        onConnection(new SocketConnection(socket, remoteOf(socket), UNPROVEN));
      });
      return startListening(server, address);
    },
    connect({ host, port }): Connection {
      const { client } = material.current;
      const remote = `${host}:${port}`;
      try {
        const unchecked = { secureContext: client, rejectUnauthorized: false };
        const socket = connectTls({ host, port, lookup: hostLookup.lookup, ...unchecked });
        socket.setNoDelay(true).setKeepAlive(true);
        return new SocketConnection(socket, remote, UNPROVEN);
      } catch (error) {
        return failedConnection(error, remote, UNPROVEN);
      }
    },
  };
}
