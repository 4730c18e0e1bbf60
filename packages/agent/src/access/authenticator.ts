/** Authenticates each API request before its body is read. */

import { createHash, randomUUID, timingSafeEqual } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { actionName } from '@n3x/core/access/actions';
import { findPrincipal } from '@n3x/core/access/decide';
import { operationField } from '@n3x/core/access/route-operations';
import { type KeyParts, parseKey } from '@n3x/core/api/key-text';
import type { Route } from '@n3x/core/api/route';
import { ROUTES } from '@n3x/core/api/routes';
import { assert } from '@n3x/core/base/assert';
import { describeError, N3xError } from '@n3x/core/base/errors';
import { isConfined } from '@n3x/core/machine/user/guarded';
import { viaSchema } from '@n3x/core/model/user/actor';
import { DAY_MS, type Key, principalOf } from '@n3x/core/model/user/user';
import type { JournalPort } from '@n3x/core/ports/journal';
import { z } from 'zod';
import { RateLimit } from '../base/rate-limit.ts';
import { clientKeyOf } from '../http/client-address.ts';
import type { AccessHost, AccessNote } from './access-host.ts';
import { type Arrival, Caller, unauthenticated } from './caller.ts';
import { CALLER_HEADER, type Entrance, FORWARDED_HEADER } from './entrance.ts';
import { type Origin, Policies } from './policies.ts';

/**
 * Matches an Authorization header that is meant as an n3x key: a key in any form, or a bare `Bearer`, as from an empty
 * shell variable. Other values may be a proxy's own credentials.
 */
const LOOKS_LIKE_KEY = /\bn3xk_|^bearer[ "']*$/i;
/** Requests per second that one key may send, on average over {@link BURST_SECONDS}. */
export const REQUESTS_PER_SECOND = 50;
const BURST_SECONDS = 5;
/** Requests with a bad key that one address may send per minute. Valid keys from it keep working. */
const FAILURES_PER_MINUTE = 10;
/** Time limit in ms for catching up with the leader, and for recording the use of a key. */
const CLUSTER_TIMEOUT_MS = 2_000;
const DUMMY_HASH = '0'.repeat(64);

const forwardedSchema = z.strictObject({
  identity: z.union([z.strictObject({ key: z.string().max(16) }), z.strictObject({ user: z.string().max(64) })]),
  via: viaSchema,
  ip: z.string().max(64).optional(),
});

/**
 * The property under which a request stores its caller. A WeakMap with an entry for each request would slow every
 * garbage collection.
 */
const CALLER = Symbol('caller');
type RequestWithCaller = IncomingMessage & { [CALLER]?: Caller };

/** The caller of a request; undefined if it is not authenticated. */
export function knownCaller(request: RequestWithCaller): Caller | undefined {
  return request[CALLER];
}

/** The caller of an authenticated request. */
export function callerOf(request: IncomingMessage): Caller {
  const caller = knownCaller(request);
  assert(caller !== undefined, 'the request has passed the gate');
  return caller;
}

function originOf(request: IncomingMessage, entrance: Exclude<Entrance, { via: 'tunnel' }>): Origin {
  return entrance.via === 'tls' ? { via: 'tls', ip: entrance.addressOf(request) } : { via: 'socket' };
}

function overloaded(what: string, retryAfterSeconds: number): N3xError {
  const details = { retryAfterSeconds, outcome: 'none' };
  return new N3xError('N3X_OVERLOADED', `${what}: try again in ${retryAfterSeconds} s`, { details });
}

/** Checks the key of each request to this host, and limits the rate of requests per key. */
export class Authenticator {
  readonly #host: AccessHost;
  readonly #journal: Pick<JournalPort, 'log'>;
  readonly #policies = new Policies();
  readonly #failures = new RateLimit(FAILURES_PER_MINUTE, 60_000);
  readonly #requests: RateLimit;
  /** Keys whose use is being recorded. */
  readonly #keysBeingRecorded = new Set<string>();

  constructor(host: AccessHost, journal: Pick<JournalPort, 'log'>, requestsPerSecond = REQUESTS_PER_SECOND) {
    this.#host = host;
    this.#journal = journal;
    this.#requests = new RateLimit(requestsPerSecond * BURST_SECONDS, BURST_SECONDS * 1000, 16_384);
  }

  /**
   * Identifies the caller. Returns a promise only if that needs the cluster. Throws or rejects with the refusal. `route` is
   * undefined for an unknown path.
   */
  authenticate(request: IncomingMessage, entrance: Entrance, route: Route | undefined): Caller | Promise<Caller> {
    const arrival = this.#identify(request, entrance, route);
    return arrival instanceof Promise
      ? arrival.then((known) => this.#attachCaller(request, known))
      : this.#attachCaller(request, arrival);
  }

  #attachCaller(request: RequestWithCaller, arrival: Arrival): Caller {
    const caller = new Caller(this.#host, this.#policies, arrival);
    request[CALLER] = caller;
    return caller;
  }

  /** Records a refusal that comes before the caller is known, and returns its error. */
  refuseUnidentified(
    error: N3xError,
    request: IncomingMessage,
    entrance: Entrance,
    route: Route | undefined,
  ): N3xError {
    const origin = entrance.via === 'tunnel' ? {} : originOf(request, entrance);
    return this.#recordRefusal(error, route, { ...origin, principal: 'unknown' });
  }

  #identify(request: IncomingMessage, entrance: Entrance, route: Route | undefined): Arrival | Promise<Arrival> {
    if (entrance.via === 'tunnel') return this.#fromMember(request, entrance.hostId, route);
    // `named` is the identity of the original caller. Only a forwarding host may send these two headers.
    const { [FORWARDED_HEADER]: forwarded, [CALLER_HEADER]: named, authorization } = request.headers;
    if (forwarded !== undefined || named !== undefined) {
      const forbiddenHeader = forwarded === undefined ? CALLER_HEADER : FORWARDED_HEADER;
      const error = new N3xError('N3X_FORBIDDEN', `only hosts may send the header ${forbiddenHeader}: leave it out`);
      throw this.refuseUnidentified(error, request, entrance, route);
    }
    if (entrance.via === 'tls') return this.#withKey(request, entrance, route);
    if ('follow' in entrance)
      return { via: 'socket', identity: { key: entrance.follow.key }, stamp: entrance.follow.stamp };
    // A key limits its bearer on a socket too: a caller who sends a key gets only that key's rights.
    if (authorization !== undefined && LOOKS_LIKE_KEY.test(authorization))
      return this.#withKey(request, entrance, route);
    const { user } = entrance;
    return user === undefined ? { via: 'socket', identity: 'socket' } : this.#asUser(request, user, route);
  }

  async #asUser(request: IncomingMessage, user: string, route: Route | undefined): Promise<Arrival> {
    const isCurrent = await this.#catchUp(request);
    if (this.#host.state()?.table('user').get(user)?.disabled === false) {
      return { via: 'socket', identity: { user }, isCurrent };
    }
    const message = `this socket acts as user ${user}, who is disabled or does not exist: see \`n3xctl user list\` as root`;
    throw this.#recordRefusal(new N3xError('N3X_UNAUTHENTICATED', message), route, { principal: user, via: 'socket' });
  }

  /** Identifies the caller of a request that another host has sent through a tunnel. Refuses confined hosts. */
  async #fromMember(request: IncomingMessage, hostId: number, route: Route | undefined): Promise<Arrival> {
    const state = this.#host.state();
    // Without a state, this host cannot tell whom to trust.
    if (state === null)
      throw new N3xError('N3X_NOT_INITIALISED', `host ${this.#host.local().name} belongs to no cluster`);
    if (isConfined(state, hostId)) throw this.#refuseConfined(state.host(hostId)?.name, hostId, route);
    const named = request.headers[CALLER_HEADER];
    if (named === undefined) return { via: 'socket', identity: 'socket', isForwarded: true };
    const original = forwardedSchema.parse(JSON.parse(String(named)));
    return { ...original, isForwarded: true, isCurrent: await this.#catchUp(request) };
  }

  /** Returns the error for a request from a confined host. No request of such a host reaches a handler. */
  #refuseConfined(member: string | undefined, hostId: number, route: Route | undefined): N3xError {
    const name = member ?? String(hostId);
    const message = `host ${name} is an agent, and may only change its own records: run this on a server`;
    const error = new N3xError('N3X_FORBIDDEN', message);
    if (route !== ROUTES.getHost) return this.#recordRefusal(error, route, { principal: `host:${name}` });
    // A leaving host polls its own record until the status is 404. The audit log does not need each poll.
    return member === undefined ? new N3xError('N3X_NOT_FOUND', `host ${name} is not a member of the cluster`) : error;
  }

  async #withKey(
    request: IncomingMessage,
    entrance: Exclude<Entrance, { via: 'tunnel' }>,
    route: Route | undefined,
  ): Promise<Arrival> {
    const origin = originOf(request, entrance);
    if (route?.access.action === 'open') return { ...origin, identity: 'nobody' };
    const parts = parseKey(/^bearer +(\S+)$/i.exec(request.headers.authorization ?? '')?.[1] ?? '');
    // The key is checked twice: now for the rate limits, and again after catching up with the cluster.
    const keyBeforeCatchUp = this.#acceptedKey(parts, route);
    if (
      keyBeforeCatchUp === undefined &&
      !this.#failures.take(origin.ip === undefined ? 'socket' : clientKeyOf(origin.ip), performance.now())
    ) {
      throw overloaded('too many requests from this address had a key that the cluster does not accept', 60);
    }
    if (keyBeforeCatchUp !== undefined && !this.#requests.take(keyBeforeCatchUp.id, performance.now())) {
      throw overloaded('this key sends too many requests', BURST_SECONDS);
    }
    // The key may have been created or revoked a moment ago, through another host.
    const isCurrent = parts !== undefined && (await this.#catchUp(request));
    const key = this.#acceptedKey(parts, route);
    if (key === undefined) {
      const stored = this.#keyWithSecret(parts);
      const principal = stored === undefined ? 'unknown' : principalOf(stored);
      const facts = { ...origin, principal, ...(parts === undefined ? {} : { key: parts.id }) };
      throw this.#recordRefusal(this.#keyRefusal(parts, route), route, facts);
    }
    if (entrance.via === 'tls') entrance.proven();
    this.#recordUse(key);
    return { ...origin, identity: { key: key.id }, isCurrent };
  }

  /** The stored key with this secret. It does the same work whether or not the id exists. */
  #keyWithSecret(parts: KeyParts | undefined): Key | undefined {
    if (parts === undefined) return undefined;
    const key = this.#host.state()?.table('key').get(parts.id);
    const hash = createHash('sha256').update(parts.secret, 'hex').digest();
    return timingSafeEqual(hash, Buffer.from(key?.secretHash ?? DUMMY_HASH, 'hex')) ? key : undefined;
  }

  /**
   * The stored key with this secret, if it is valid now and for this route. An invitation is valid only for the login.
   */
  #acceptedKey(parts: KeyParts | undefined, route: Route | undefined): Key | undefined {
    const key = this.#keyWithSecret(parts);
    const state = this.#host.state();
    if (key === undefined || state === null || (key.type === 'invitation' && route !== ROUTES.login)) return undefined;
    return findPrincipal(state, { key: key.id }, Date.now()) === undefined ? undefined : key;
  }

  /** Returns the error for a key that was not accepted. Only a login with an expired invitation learns the cause. */
  #keyRefusal(parts: KeyParts | undefined, route: Route | undefined): N3xError {
    const key = this.#keyWithSecret(parts);
    if (route !== ROUTES.login || key?.type !== 'invitation' || key.expiresAtMs > Date.now()) return unauthenticated();
    const when = new Date(key.expiresAtMs).toISOString();
    return new N3xError('N3X_TOKEN_EXPIRED', `the invitation expired at ${when}: ask for a new one`);
  }

  /** Records a refusal in the audit log, and returns its error. */
  #recordRefusal(error: N3xError, route: Route | undefined, facts: Omit<AccessNote, 'decision'>): N3xError {
    const action = route === undefined ? {} : { action: actionName(route.access) };
    void this.#host.note({ ...facts, ...action, ...operationField(route), decision: 'refused', code: error.code });
    return error;
  }

  /**
   * Waits until this host has applied everything that is committed, and returns whether it has. Without a quorum, and
   * for stale reads, it returns false, and the host's own state decides.
   */
  async #catchUp({ url = '' }: IncomingMessage): Promise<boolean> {
    if (this.#host.withoutQuorumMs() > 0 || /[?&]consistency=stale(?:&|$)/.test(url)) return false;
    try {
      await this.#host.readBarrier({ timeoutMs: CLUSTER_TIMEOUT_MS, signal: new AbortController().signal });
      return true;
    } catch (error) {
      if (error instanceof N3xError) return false;
      throw error;
    }
  }

  /** Records the first use of a key on this host, and then one use per day. The request does not wait for that. */
  #recordUse({ id, type, hostIds, usedAtMs = 0 }: Key): void {
    const { hostId } = this.#host.local();
    const state = this.#host.state();
    if (type === 'invitation' || hostId === null || state === null || isConfined(state, hostId)) return;
    if (this.#keysBeingRecorded.has(id) || (hostIds.includes(hostId) && Date.now() - usedAtMs < DAY_MS)) return;
    this.#keysBeingRecorded.add(id);
    const options = {
      requestId: `used.${randomUUID()}`,
      timeoutMs: CLUSTER_TIMEOUT_MS,
      signal: new AbortController().signal,
    };
    void this.#host
      .command({ type: 'keyUsed', id, hostId }, options)
      .catch((error: unknown) =>
        this.#journal.log('warn', 'access.useNotRecorded', { id, error: describeError(error) }),
      )
      .finally(() => this.#keysBeingRecorded.delete(id));
  }
}
