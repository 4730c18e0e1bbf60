/**
 * Limits the open connections, requests and streams of the API. Each entrance (a socket, a tunnel or the remote API)
 * has its own budget, so that none can starve another.
 */
import type { IncomingMessage } from 'node:http';
import type { Duplex } from 'node:stream';
import { N3xError } from '@n3x/core/base/errors';
import type { Caller } from '../access/caller.ts';
import type { Entrance } from '../access/entrance.ts';

/** The maximum numbers that may be open at the same time. */
export const BUDGETS = {
  /** The main socket, the sockets of each user, the tunnels of each host, and the remote API each get this many. */
  connections: 1024,
  /** Requests on one connection, for clients that do not wait for answers. Root has no such limit. */
  pipelined: 8,
  /** Open requests of one user. */
  requestsOfUser: 128,
  /**
   * Streams of root. The main socket gets this many, and the requests forwarded from the sockets of all other hosts as
   * many again.
   */
  streams: 256,
  /** Streams of all users together. Less than the 256 tunnels to another host, so that some remain for root. */
  streamsOfUsers: 192,
  streamsOfUser: 48,
};

/** The budgets of one API server. */
export class Budgets {
  readonly #limits: typeof BUDGETS;
  /** The open connections of each entrance, least recently used first. */
  readonly #connections = new Map<string, Set<Duplex>>();
  /**
   * For each connection: the connections of its entrance, and a function for each open request that releases its
   * budgets.
   */
  readonly #connectionInfo = new WeakMap<
    Duplex,
    {
      readonly pool: Set<Duplex>;
      readonly requests: Set<() => void>;
      readonly isRoot: boolean;
      readonly isMain: boolean;
    }
  >();
  /** How much of each budget is in use, by its name. */
  readonly #used = new Map<string, number>();
  /** The budgets that each open request uses. */
  readonly #budgetsOfRequest = new WeakMap<IncomingMessage, string[]>();

  constructor(limits: Partial<typeof BUDGETS> = {}) {
    this.#limits = { ...BUDGETS, ...limits };
  }

  /**
   * Counts a new connection, or returns false if its entrance has too many. On the remote API, it first closes an idle
   * connection if necessary.
   */
  connect(stream: Duplex, entrance: Entrance): boolean {
    // Each host and each user has its own set of connections. For the other entrances, `owner` is false.
    const owner = 'hostId' in entrance ? entrance.hostId : 'user' in entrance && entrance.user;
    const name = `${entrance.via} ${owner}`;
    const pool = this.#connections.get(name) ?? new Set();
    if (pool.size >= this.#limits.connections) {
      const idle = [...pool].find((one) => this.#connectionInfo.get(one)?.requests.size === 0);
      if (entrance.via !== 'tls' || idle === undefined) return false;
      pool.delete(idle.destroy());
    }
    this.#connections.set(name, pool.add(stream));
    const requests = new Set<() => void>();
    const isRoot = entrance.via !== 'tls' && !('user' in entrance);
    this.#connectionInfo.set(stream, { pool, requests, isRoot, isMain: isRoot && entrance.via === 'socket' });
    stream.once('close', () => {
      pool.delete(stream);
      for (const end of requests) end();
    });
    return true;
  }

  /** Counts a request until its answer or its connection closes. Returns false if the connection has too many. */
  begin(
    request: IncomingMessage,
    answer: { once(event: 'close', then: () => void): unknown },
    isStream: boolean,
  ): boolean {
    const { socket } = request;
    const info = this.#connectionInfo.get(socket);
    if (socket.destroyed || (info?.isRoot === false && info.requests.size >= this.#limits.pipelined)) return false;
    // A plain request without a key on the main socket is from root, and no budget limits it.
    if (info?.isMain && !isStream && request.headers.authorization === undefined) return true;
    const end = (): void => {
      for (const name of this.#budgetsOfRequest.get(request) ?? []) this.#add(name, -1);
      this.#budgetsOfRequest.delete(request);
      info?.requests.delete(end);
    };
    this.#budgetsOfRequest.set(request, []);
    info?.requests.add(end);
    // Move the connection to the end of its set, as the most recently used.
    if (info?.pool.delete(socket)) info.pool.add(socket);
    answer.once('close', end);
    return true;
  }

  /** Charges a request to its caller. The keys of a user share that user's budget. Throws `N3X_OVERLOADED`. */
  charge(request: IncomingMessage, caller: Caller, user: string | undefined, isStream: boolean): void {
    const limits = this.#limits;
    const tooManyStreams = 'too many streams are open on this host: try again later';
    if (user === undefined) {
      if (isStream)
        this.#take(request, caller.arrival.isForwarded ? 'hosts' : 'socket', limits.streams, tooManyStreams);
      return;
    }
    const takeFromUser = (limit: number, what: string): void =>
      this.#take(
        request,
        `${what} ${user}`,
        limit,
        `you have ${limit} ${what} open on this host: end one, or try again later`,
      );
    takeFromUser(limits.requestsOfUser, 'requests');
    if (!isStream) return;
    takeFromUser(limits.streamsOfUser, 'streams');
    this.#take(request, 'users', limits.streamsOfUsers, tooManyStreams);
  }

  /** Uses one unit of the budget `name` for a request. Throws `N3X_OVERLOADED` if it is used up. */
  #take(request: IncomingMessage, name: string, limit: number, message: string): void {
    if ((this.#used.get(name) ?? 0) >= limit)
      throw new N3xError('N3X_OVERLOADED', message, { details: { outcome: 'none' } });
    // The client may have gone while its key was checked.
    if (this.#budgetsOfRequest.get(request)?.push(name) !== undefined) this.#add(name, 1);
  }

  #add(name: string, amount: number): void {
    const used = (this.#used.get(name) ?? 0) + amount;
    if (used === 0) this.#used.delete(name);
    else this.#used.set(name, used);
  }
}
