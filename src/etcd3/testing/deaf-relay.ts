import net from 'node:net';

/** A TCP relay that can drop answers while requests still arrive. */
export class DeafRelay {
  readonly #server: net.Server;
  readonly #sockets = new Set<net.Socket>();
  /** Clients whose answers are dropped. */
  readonly #deaf = new WeakSet<net.Socket>();

  private constructor(server: net.Server) {
    this.#server = server;
  }

  /** @param url the server to relay to. */
  static async start(url: string): Promise<DeafRelay> {
    const { hostname, port } = new URL(url);
    const server = net.createServer({ noDelay: true });
    const relay = new DeafRelay(server);
    server.on('connection', (near) => {
      const far = net.connect({ host: hostname, port: Number(port), noDelay: true });
      far.on('data', (bytes) => {
        if (!relay.#deaf.has(near)) near.write(bytes);
      });
      near.on('data', (bytes) => void far.write(bytes));
      for (const [one, other] of [
        [near, far],
        [far, near],
      ] as const) {
        relay.#sockets.add(one);
        one.on('error', () => other.destroy());
        one.on('close', () => {
          relay.#sockets.delete(one);
          other.destroy();
        });
      }
    });
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    return relay;
  }

  /** `host:port` */
  get address(): string {
    return `127.0.0.1:${(this.#server.address() as net.AddressInfo).port}`;
  }

  /** Drops all further answers on the existing connections. */
  deafen(): void {
    for (const socket of this.#sockets) this.#deaf.add(socket);
  }

  /** Cuts all connections. */
  cut(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  async close(): Promise<void> {
    const closed = new Promise<void>((resolve) => this.#server.close(() => resolve()));
    this.cut();
    await closed;
  }
}
