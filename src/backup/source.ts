import { KvError, type Mark } from '../api/index.ts';
import { endpointText, Login, type MembersOptions } from '../client/index.ts';
import { reachOf } from '../client/internal.ts';
import type { Clock } from '../io/index.ts';
import type { BackupIo } from './io.ts';

/** The members that a backup reads from, one at a time. */
export class Source {
  readonly #options: MembersOptions;
  readonly #endpoints: string[];

  /** @throws KvError INVALID_ARGUMENT */
  constructor(options: Omit<MembersOptions, 'signal'>, clock: Clock) {
    const { endpoints, timeoutMs, io } = reachOf(options, clock);
    // All calls share one token.
    const auth = io.login instanceof Login ? io.login : undefined;
    this.#endpoints = endpoints.map(endpointText);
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
