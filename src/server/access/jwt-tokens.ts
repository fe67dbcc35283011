import type { Caller } from '../../api/index.ts';
import { GrpcError } from '../../grpc/index.ts';
import { type JwsKeys, readJws, signJws } from './jws.ts';
import { tokenInvalid, tokenOld } from './login-errors.ts';
import { LOGIN_LIMITS } from './login-limits.ts';
import { RecentMap } from './recent-map.ts';
import type { TokenParts, Tokens } from './tokens.ts';

/** How tokens are signed and checked. */
export interface JwtSettings extends JwsKeys {
  /** Lifetime of a new token. Use does not extend it. */
  readonly ttlMs: number;
}

interface KnownToken {
  readonly caller: Caller;
  /** Expiry in wall time, milliseconds. */
  readonly endMs: number;
  /** Auth revision at which the token was last found valid. */
  checkedRevision: number | null;
}

/** True for a text that has the form of a signed token. */
export function isJwt(token: string): boolean {
  return token.includes('.');
}

/** Signed tokens, with etcd's claims: `username`, `revision` and `exp`. */
export class JwtTokens implements Tokens {
  readonly #parts: TokenParts;
  readonly #settings: JwtSettings;
  /** Tokens with a verified signature, so that later calls skip that check. */
  readonly #known = new RecentMap<string, KnownToken>(LOGIN_LIMITS.knownTokensMax);

  constructor(parts: TokenParts, settings: JwtSettings) {
    this.#parts = parts;
    this.#settings = settings;
  }

  async issue(caller: Caller): Promise<string | null> {
    const { privateKey, ttlMs } = this.#settings;
    if (privateKey === null) {
      throw new GrpcError('UNKNOWN', 'auth: token signing attempted with verify-only key');
    }
    if (this.#isOld(caller)) return null;
    const exp = Math.floor((this.#parts.clock.wallMs() + ttlMs) / 1_000);
    const claims = { username: caller.user, revision: caller.revision, exp };
    return await signJws({ ...this.#settings, privateKey }, claims);
  }

  callerOf(token: string): Caller | Promise<Caller> {
    const known = this.#known.get(token);
    if (known !== undefined) return this.#inForce(known);
    const read = this.#read(token);
    // Its user may have been added at another member a moment ago.
    const isAhead = read.caller.revision > this.#parts.view().state.revision;
    return isAhead ? this.#askOthers(token, read) : this.#firstUse(token, read);
  }

  async #askOthers(token: string, read: KnownToken): Promise<Caller> {
    await this.#parts.confirmations.joinFor(LOGIN_LIMITS.unknownTokenMs);
    return this.#firstUse(token, read);
  }

  #firstUse(token: string, read: KnownToken): Caller {
    this.#known.set(token, read);
    return this.#inForce(read);
  }

  /** @throws GrpcError */
  #read(token: string): KnownToken {
    const claims =
      token.length <= LOGIN_LIMITS.tokenCharactersMax ? readJws(this.#settings, token) : null;
    if (claims === null) throw tokenInvalid();
    const { username: user, revision, exp, nbf = 0 } = claims;
    const isSound =
      typeof user === 'string' &&
      user !== '' &&
      typeof revision === 'number' &&
      Number.isSafeInteger(revision) &&
      revision >= 0 &&
      typeof exp === 'number' &&
      typeof nbf === 'number' &&
      nbf * 1_000 <= this.#parts.clock.wallMs();
    if (!isSound) throw tokenInvalid();
    return { caller: { user, revision }, endMs: exp * 1_000, checkedRevision: null };
  }

  /** @throws GrpcError */
  #inForce(known: KnownToken): Caller {
    if (this.#parts.clock.wallMs() >= known.endMs) throw tokenInvalid();
    const { revision } = this.#parts.view().state;
    if (known.checkedRevision !== revision) {
      if (this.#isOld(known.caller)) throw tokenOld();
      known.checkedRevision = revision;
    }
    return known.caller;
  }

  /** The user or the password was changed since. */
  #isOld({ user: name, revision }: Caller): boolean {
    const view = this.#parts.view();
    const user = view.user(name);
    // A missing user can only have been deleted if the token predates the last change.
    const since = user === null ? view.state.revision : user.since;
    return revision < Math.max(since, view.state.since);
  }
}
