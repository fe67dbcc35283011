import { once } from 'node:events';
import net from 'node:net';

/** A TCP relay that loses the answer to a command, however many calls that command takes. */
export class LossyRelay {
  readonly #server = net.createServer({ noDelay: true });
  readonly #sockets = new Set<net.Socket>();
  /** Bytes for clients pass in order, each piece after `#inspect`. */
  #passing: Promise<void> = Promise.resolve();
  #inspect: (() => Promise<void>) | null = null;

  static async start(url: string): Promise<LossyRelay> {
    const { hostname: host, port } = new URL(url);
    const relay = new LossyRelay();
    relay.#server.on('connection', (near) => {
      relay.#join(near, net.connect({ host, port: Number(port), noDelay: true }));
    });
    await once(relay.#server.listen(0, '127.0.0.1'), 'listening');
    return relay;
  }

  get address(): string {
    return `127.0.0.1:${(this.#server.address() as net.AddressInfo).port}`;
  }

  /**
   * Asks `hasRun` before any bytes reach a client. Once it says true, the relay runs `meanwhile`,
   * drops those bytes and cuts all connections. Resolves after that.
   */
  loseAnswer(hasRun: () => Promise<boolean>, meanwhile?: () => Promise<unknown>): Promise<void> {
    return new Promise((resolve, reject) => {
      const inspect = async (): Promise<void> => {
        if (!(await hasRun())) return;
        this.#inspect = null;
        await meanwhile?.();
        this.cut();
        resolve();
      };
      this.#inspect = () => inspect().catch(reject);
    });
  }

  /** Keeps clients from the store while `work` runs. */
  async cutDuring(work: () => Promise<unknown>): Promise<void> {
    const cut = (): void => this.cut();
    this.#server.on('connection', cut);
    cut();
    await work();
    this.#server.off('connection', cut);
  }

  cut(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  async close(): Promise<void> {
    this.cut();
    await once(this.#server.close(), 'close');
  }

  #join(near: net.Socket, far: net.Socket): void {
    near.pipe(far);
    far.on('data', (bytes) => {
      this.#passing = this.#passing.then(async () => {
        if (!near.destroyed) await this.#inspect?.();
        if (!near.destroyed) near.write(bytes);
      });
    });
    const end = (): void => {
      for (const socket of [near, far]) this.#sockets.delete(socket.destroy());
    };
    for (const socket of [near, far]) this.#sockets.add(socket.on('error', end).on('close', end));
  }
}
