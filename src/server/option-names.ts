import { type OptionNames, warnOfUnknown } from '../io/index.ts';
import type {
  ClientTlsOptions,
  PeerTlsOptions,
  ServerOptions,
  TlsProtocolOptions,
} from './options.ts';

const SERVER: OptionNames<ServerOptions> = {
  name: true,
  dataDir: true,
  listenClientUrls: true,
  advertiseClientUrls: true,
  listenClientHttpUrls: true,
  listenMetricsUrls: true,
  corsOrigins: true,
  hostWhitelist: true,
  dashboard: true,
  listenPeerUrls: true,
  initialAdvertisePeerUrls: true,
  initialCluster: true,
  initialClusterState: true,
  join: true,
  joinAuth: true,
  replace: true,
  joinAsLearner: true,
  forceNewCluster: true,
  initialClusterToken: true,
  initialRootHashFile: true,
  strictReconfigCheck: true,
  heartbeatIntervalMs: true,
  electionTimeoutMs: true,
  requestTimeoutMs: true,
  snapshotCount: true,
  maxLogBytes: true,
  quotaBackendBytes: true,
  maxRequestBytes: true,
  maxTxnOps: true,
  watchProgressNotifyIntervalMs: true,
  maxConcurrentStreams: true,
  grpcKeepaliveIntervalMs: true,
  grpcKeepaliveTimeoutMs: true,
  autoCompactionMode: true,
  autoCompactionRetention: true,
  corruptCheckTimeMs: true,
  peerDial: true,
  authToken: true,
  authTokenTtlMs: true,
  bcryptCost: true,
  clientTls: true,
  peerTls: true,
  tlsProtocol: true,
  truncateDamagedLog: true,
  signal: true,
  auditLog: true,
  auditLogLevel: true,
  log: true,
  io: true,
};

const CLIENT_TLS: OptionNames<ClientTlsOptions> = {
  certFile: true,
  keyFile: true,
  auto: true,
  autoValidityDays: true,
  clientCertAuth: true,
  trustedCaFile: true,
  certOptional: true,
  crlFile: true,
  allowedHostnames: true,
};

const PEER_TLS: OptionNames<PeerTlsOptions> = {
  certFile: true,
  keyFile: true,
  auto: true,
  clientCertFile: true,
  clientKeyFile: true,
  trustedCaFile: true,
  crlFile: true,
  allowedCommonNames: true,
  allowedHostnames: true,
  skipHostProof: true,
};

const TLS_PROTOCOL: OptionNames<TlsProtocolOptions> = {
  cipherSuites: true,
  minVersion: true,
  maxVersion: true,
};

/** Only warns of options that `startServer` ignores, so programs that pass one keep running. */
export function warnOfServerOptions(options: ServerOptions): void {
  warnOfUnknown('startServer', options, SERVER);
  warnOfUnknown('startServer, clientTls', options.clientTls, CLIENT_TLS);
  warnOfUnknown('startServer, peerTls', options.peerTls, PEER_TLS);
  warnOfUnknown('startServer, tlsProtocol', options.tlsProtocol, TLS_PROTOCOL);
}
