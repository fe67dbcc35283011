import net from 'node:net';

export interface RelayOptions {
  /** Rate in each direction. Default: unlimited. */
  readonly bytesPerSecond?: number;
}

/** A TCP relay that can be slow or freeze: connections stay open, and no byte passes any more. */
export class Relay {
  readonly #server: net.Server;
  readonly #sockets = new Set<net.Socket>();

  #bytesUp = 0;

  private constructor(server: net.Server) {
    this.#server = server;
  }

  static async start(
    target: { readonly host: string; readonly port: number },
    { bytesPerSecond }: RelayOptions = {},
  ): Promise<Relay> {
    const server = net.createServer();
    const relay = new Relay(server);
    server.on('connection', (near) => {
      const far = net.connect(target);
      near.on('data', (bytes) => {
        relay.#bytesUp += bytes.length;
      });
      for (const [from, to] of [
        [near, far],
        [far, near],
      ] as const) {
        relay.#sockets.add(from);
        if (bytesPerSecond === undefined) from.pipe(to);
        else slowly(from, to, bytesPerSecond);
        from.on('error', (error) => to.destroy(error));
        from.on('close', () => {
          relay.#sockets.delete(from);
          to.destroy();
        });
      }
    });
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    return relay;
  }

  get address(): string {
    return `127.0.0.1:${(this.#server.address() as net.AddressInfo).port}`;
  }

  /** Bytes that came from clients. */
  get bytesUp(): number {
    return this.#bytesUp;
  }

  freeze(): void {
    for (const socket of this.#sockets) {
      socket.unpipe();
      socket.pause();
    }
  }

  async close(): Promise<void> {
    const closed = new Promise<void>((resolve) => this.#server.close(() => resolve()));
    for (const socket of this.#sockets) socket.destroy();
    await closed;
  }
}

/** Delays each piece as a link of that speed would, and only then reads the next. */
function slowly(from: net.Socket, to: net.Socket, bytesPerSecond: number): void {
  let freeAtMs = 0;
  from.on('data', (bytes) => {
    freeAtMs = Math.max(freeAtMs, performance.now()) + (bytes.length / bytesPerSecond) * 1_000;
    from.pause();
    const delayMs = Math.max(0, freeAtMs - performance.now());
    setTimeout(() => {
      if (!to.destroyed) to.write(bytes);
      from.resume();
    }, delayMs);
  });
}
