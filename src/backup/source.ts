import { KvError, type Mark } from '../api/index.ts';
import { endpointText, Login, type MembersOptions } from '../client/index.ts';
import { reachOf, tryParseEndpoint } from '../client/internal.ts';
import type { Clock } from '../io/index.ts';
import type { BackupIo } from './io.ts';

/** The members that a backup reads from, one at a time. */
export class Source {
  readonly #options: MembersOptions;
  /** The present one first. */
  #endpoints: string[];
  readonly #given: readonly string[];
  readonly #tlsOnly: boolean;
  /** The members' own addresses, which may be unreachable from here. */
  #listed: readonly string[] = [];

  /** @throws KvError INVALID_ARGUMENT */
  constructor(options: Omit<MembersOptions, 'signal'>, clock: Clock) {
    const { endpoints, timeoutMs, io } = reachOf(options, clock);
    // All calls share one token.
    const auth = io.login instanceof Login ? io.login : undefined;
    this.#endpoints = endpoints.map(endpointText);
    this.#given = [...this.#endpoints];
    this.#tlsOnly = endpoints.every(({ tls }) => tls);
    this.#options = { endpoints: [], tls: options.tls, auth, timeoutMs };
  }

  get count(): number {
    return this.#endpoints.length;
  }

  get endpoint(): string {
    return this.#endpoints[0] as string;
  }

  /** The options of a call to the present member. */
  call(signal: AbortSignal): MembersOptions {
    return { ...this.#options, endpoints: [this.endpoint], signal };
  }

  /** The options of a call to the first member that answers. */
  callAny(signal: AbortSignal): MembersOptions {
    return { ...this.#options, endpoints: [...this.#endpoints], signal };
  }

  /** Notes the members' addresses, and forgets found ones that have left. */
  learn(urls: readonly string[]): void {
    this.#listed = urls.flatMap((url) => {
      const endpoint = tryParseEndpoint(url);
      return endpoint === null || (this.#tlsOnly && !endpoint.tls) ? [] : [endpointText(endpoint)];
    });
    const kept = [this.endpoint, ...this.#given, ...this.#listed];
    this.#endpoints = this.#endpoints.filter((endpoint) => kept.includes(endpoint));
  }

  /**
   * Tries the listed addresses that are not in use, and returns those that it adds. An address such
   * as `localhost` may lead to another cluster from here, so each must show the life.
   */
  async search(io: BackupIo, life: string, signal: AbortSignal): Promise<string[]> {
    const unused = this.#listed.filter((endpoint) => !this.#endpoints.includes(endpoint));
    const marks = await Promise.allSettled(
      unused.map((endpoint) => fetchMark(io, { ...this.#options, endpoints: [endpoint], signal })),
    );
    const found = unused.filter((_, at) => {
      const mark = marks[at];
      return mark?.status === 'fulfilled' && mark.value.life === life;
    });
    this.#endpoints.splice(1, 0, ...found);
    return found;
  }

  /** Goes on to the next member. */
  rotate(): void {
    this.#endpoints.push(this.#endpoints.shift() as string);
  }
}

/** The cluster's life and present state. @throws KvError */
export async function fetchMark(
  io: BackupIo,
  call: MembersOptions,
): Promise<Mark & { readonly life: string }> {
  for await (const { life, mark } of io.fetchEntries(call, null)) {
    if (mark !== null) return { ...mark, life };
  }
  throw new KvError('BAD_PEER', `${call.endpoints}: the stream ended without a mark`);
}
