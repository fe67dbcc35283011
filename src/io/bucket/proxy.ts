import { readFile } from 'node:fs/promises';
import { type ClientRequest, request as requestPlain } from 'node:http';
import { Agent, type RequestOptions, request as requestTls } from 'node:https';
import { BlockList, isIP, isIPv6 } from 'node:net';
import { unescape as decoded } from 'node:querystring';
import type { Duplex } from 'node:stream';
import { connect } from 'node:tls';
import { oneLine, withoutLogin } from '../../lib/index.ts';
import { BucketError } from './bucket.ts';

/* The way to a store: through a proxy, and with a private authority. Node 20 knows no proxies. */

export type Environment = Readonly<Record<string, string | undefined>>;

/** The proxy that HTTPS_PROXY, HTTP_PROXY and NO_PROXY give for a URL. Lower case wins. */
export function proxyFor(target: string, environment: Environment): string | undefined {
  if (!URL.canParse(target)) return undefined;
  const url = new URL(target);
  const variable = (name: string) => (environment[name] || environment[name.toUpperCase()])?.trim();
  const exceptions =
    variable('no_proxy')
      ?.toLowerCase()
      .split(/[\s,]+/) ?? [];
  if (exceptions.some((pattern) => matches(url, pattern))) return undefined;
  return variable(`${url.protocol.slice(0, -1)}_proxy`) || undefined;
}

/** A pattern is `*`, a network, or an address or domain with an optional port. */
function matches(url: URL, pattern: string): boolean {
  const host = hostOf(url);
  const [, network = '', bits] = /^(.+)\/(\d+)$/.exec(pattern) ?? [];
  if (isIP(network) !== 0) {
    const [family, bitsMax] = isIPv6(network) ? (['ipv6', 128] as const) : (['ipv4', 32] as const);
    const list = new BlockList();
    list.addSubnet(network, Math.min(Number(bits), bitsMax), family);
    return list.check(host, family);
  }
  const port = url.port || (url.protocol === 'https:' ? '443' : '80');
  const suffix = `.${pattern.replace(/^\*?\./, '')}`;
  const names = [host, url.hostname, `${url.hostname}:${port}`];
  return pattern === '*' || names.some((name) => `.${name}`.endsWith(suffix));
}

function hostOf({ hostname }: URL): string {
  return hostname.replace(/^\[|\]$/g, '');
}

/** @throws BucketError */
export function proxyUrlOf(text: string | undefined): URL | null {
  if (text === undefined) return null;
  const whole = text.includes('://') ? text : `http://${text}`;
  if (/^https?:/i.test(whole) && URL.canParse(whole)) return new URL(whole);
  const said = `the proxy '${oneLine(withoutLogin(whole))}' is not like http://HOST:PORT`;
  throw new BucketError(`${said}: change HTTPS_PROXY or HTTP_PROXY, or set NO_PROXY`);
}

/** Starts a request to a proxy, with the login in its URL. */
export function requestAtProxy(
  proxy: URL,
  options: RequestOptions & { readonly headers: Record<string, string> },
): ClientRequest {
  const login = Buffer.from(decoded(`${proxy.username}:${proxy.password}`)).toString('base64');
  const headers = {
    ...options.headers,
    ...(proxy.username && { 'proxy-authorization': `Basic ${login}` }),
  };
  // Node would take the name in the header `host`, which is the store's.
  const servername = isIP(hostOf(proxy)) === 0 ? proxy.hostname : '';
  const send = proxy.protocol === 'https:' ? requestTls : requestPlain;
  return send(proxy.origin, { ...options, headers, servername });
}

interface Route {
  readonly proxy: URL | null;
  /** Read for each connection. Default: Node's authorities. */
  readonly caFile: string | undefined;
  /** Time for the proxy to open a tunnel. */
  readonly silenceMs: number;
}

/** As in Node's default agent. Stores close idle connections soon after. */
const IDLE_MS = 5_000;

/** Opens and reuses TLS connections. */
export class SecureAgent extends Agent {
  readonly #route: Route;

  constructor(route: Route) {
    super({ keepAlive: true, timeout: IDLE_MS });
    this.#route = route;
  }

  override createConnection(
    options: RequestOptions,
    done: (error: Error | null, socket?: Duplex) => void,
  ): undefined {
    this.#connect(options).then((socket) => done(null, socket), done);
  }

  async #connect(options: RequestOptions): Promise<Duplex> {
    const { proxy, caFile, silenceMs } = this.#route;
    const [host, port] = [options.host ?? '', Number(options.port)];
    const ca =
      caFile === undefined
        ? undefined
        : await readFile(caFile).catch((cause: Error) => {
            throw new BucketError(`AWS_CA_BUNDLE: ${cause.message}`, { cause });
          });
    const authority = `${isIPv6(host) ? `[${host}]` : host}:${port}`;
    const socket = proxy === null ? undefined : await tunnel(proxy, authority, silenceMs);
    const secured = connect({ host, port, servername: options.servername, ca, socket });
    return secured.setNoDelay(true).setTimeout(silenceMs);
  }
}

function tunnel(proxy: URL, path: string, timeout: number): Promise<Duplex> {
  return new Promise((resolve, reject) => {
    const headers = { host: path, connection: 'keep-alive' };
    const call = requestAtProxy(proxy, { method: 'CONNECT', path, headers, timeout, agent: false });
    call.on('connect', ({ statusCode = 0 }, socket) => {
      if (statusCode === 200) return resolve(socket.setTimeout(0));
      socket.destroy();
      const isTransient = statusCode >= 500;
      reject(new BucketError(`the proxy answers HTTP ${statusCode}`, { isTransient }));
    });
    call.on('timeout', () => call.destroy(new Error(`silent for ${timeout} ms`)));
    call.on('error', reject).end();
  });
}
