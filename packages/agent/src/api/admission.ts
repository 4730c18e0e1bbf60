/**
 * The checks that every request must pass before its body is read: the budgets, the checks against cross-site requests
 * from web pages, and authentication.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Duplex } from 'node:stream';
import type { Route } from '@n3x/core/api/route';
import { N3xError } from '@n3x/core/base/errors';
import type { Authenticator } from '../access/authenticator.ts';
import type { Caller } from '../access/caller.ts';
import type { Entrance } from '../access/entrance.ts';
import { clientGone } from '../base/waiting.ts';
import { refuseCrossSite } from '../http/cross-site.ts';
import type { Budgets } from './budgets.ts';
import type { ApiBackend } from './calls/backend.ts';

/**
 * Maximum number of listeners on the answer of a stream. Pipes, budgets and permissions all wait for its end, and Node
 * warns above 10 by default.
 */
const STREAM_LISTENERS_MAX = 20;
const MAIN_SOCKET: Entrance = { via: 'socket' };

/**
 * Whether a route answers with a stream, and not with a single JSON document. `route` is undefined for an unknown path.
 */
export function isStream(route: Route | undefined): boolean {
  return route !== undefined && route.answer.type !== 'json';
}

/** Admits the connections and requests of one server. */
export class Admission {
  readonly #backend: ApiBackend;
  readonly #authenticator: Authenticator;
  readonly #budgets: Budgets;
  readonly #hasName: (name: string) => boolean;
  readonly #entrances = new WeakMap<Duplex, Entrance>();

  /** `hasName` tells whether a lower-case DNS name belongs to this host. */
  constructor(backend: ApiBackend, authenticator: Authenticator, budgets: Budgets, hasName: (name: string) => boolean) {
    this.#backend = backend;
    this.#authenticator = authenticator;
    this.#budgets = budgets;
    this.#hasName = hasName;
  }

  /** Records the entrance of a connection. The default is the main socket. */
  setEntrance(connection: Duplex, entrance: Entrance): void {
    this.#entrances.set(connection, entrance);
  }

  /** Counts a new connection. Returns false if its entrance has too many. */
  connect(connection: Duplex): boolean {
    return this.#budgets.connect(connection, this.#entrances.get(connection) ?? MAIN_SOCKET);
  }

  /** Whether a request came through the remote API. */
  isRemote({ socket }: IncomingMessage): boolean {
    return this.#entrances.get(socket)?.via === 'tls';
  }

  /** Runs the checks that need no key, and returns the request's entrance. Throws {@link N3xError}. */
  checkBeforeAuthentication(
    request: IncomingMessage,
    route: Route | undefined,
    answer: ServerResponse | Duplex,
    check = refuseCrossSite,
  ): Entrance {
    if (!this.#budgets.begin(request, answer, isStream(route))) {
      request.socket.destroy();
      throw new N3xError('N3X_OVERLOADED', 'this connection has too many open requests');
    }
    const entrance = this.#entrances.get(request.socket) ?? MAIN_SOCKET;
    try {
      check(request.headers, this.#hasName);
    } catch (error) {
      throw error instanceof N3xError ? this.#authenticator.refuseUnidentified(error, request, entrance, route) : error;
    }
    return entrance;
  }

  /**
   * Runs all checks, and returns the caller. Returns a promise only if authentication has to wait for the cluster.
   * Throws or rejects with {@link N3xError}.
   */
  enter(request: IncomingMessage, route: Route | undefined, answer: ServerResponse | Duplex): Caller | Promise<Caller> {
    const entrance = this.checkBeforeAuthentication(request, route, answer);
    if (isStream(route)) answer.setMaxListeners(STREAM_LISTENERS_MAX);
    const caller = this.#authenticator.authenticate(request, entrance, route);
    return caller instanceof Promise
      ? caller.then((known) => this.#charge(request, route, known))
      : this.#charge(request, route, caller);
  }

  #charge(request: IncomingMessage, route: Route | undefined, caller: Caller): Caller {
    const streams = isStream(route);
    // Refuse a stream whose client has left during authentication, because nothing would end it later.
    if (streams && request.socket.destroyed) throw clientGone();
    this.#budgets.charge(request, caller, this.#payerOf(caller), streams);
    return caller;
  }

  /** The user whose budget a request uses, or its key if that has no user. Undefined for root and unauthenticated clients. */
  #payerOf({ arrival: { identity } }: Caller): string | undefined {
    if (typeof identity === 'string') return undefined;
    return 'user' in identity
      ? identity.user
      : (this.#backend.state()?.table('key').get(identity.key)?.user ?? `key:${identity.key}`);
  }
}
