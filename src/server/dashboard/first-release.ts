import { encodeStatus } from '../../api/index.ts';
import { Clerk, parseEndpoint } from '../../client/index.ts';
import { fetchPage } from '../../doctor/index.ts';
import { tlsOf } from '../membership/join-tls.ts';
import type { ServerOptions } from '../settings/options.ts';
import { DASHBOARD_LIMITS } from './limits.ts';
import type { Report } from './report.ts';

/** Every tenth question is for the metrics instead of the status. */
const METRICS_EVERY = 10;
const USED_METRICS = /^(process_resident|quorate_|etcd_mvcc_db|etcd_server_quota).*$/gm;

/** Asks a member of the first release at its client port. Its cluster cannot have logins. */
export class FirstRelease {
  #questions = 0;
  #status: string | null = null;
  #metrics = '';

  /** @throws Error that says why there is no answer. */
  async ask(url: string, options: ServerOptions): Promise<Report> {
    const timeoutMs = DASHBOARD_LIMITS.silenceMs;
    const signal = AbortSignal.timeout(timeoutMs);
    const tls = await tlsOf(options);
    if (this.#questions++ % METRICS_EVERY === 1 && this.#status !== null) {
      const asking = { tls, timeoutMs, signal };
      const page = await fetchPage(parseEndpoint(url), { path: '/metrics' }, asking);
      this.#metrics = page.match(USED_METRICS)?.join('\n') ?? '';
    } else {
      const secured = tls !== undefined && parseEndpoint(url, true).tls && { tls };
      const clerk = await Clerk.connect({ endpoints: [url], signal, ...secured });
      try {
        const status = await clerk.status(url, { timeoutMs });
        this.#status = Buffer.from(encodeStatus(status)).toString('base64');
      } finally {
        await clerk.close();
      }
    }
    return { status: this.#status, metrics: this.#metrics, events: null, activity: null };
  }
}
