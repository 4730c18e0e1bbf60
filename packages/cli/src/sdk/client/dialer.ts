/** Opens connections to n3xd. There is one dialer each for Unix sockets, TLS and ssh. */
import type { Duplex } from 'node:stream';
import type { ConnectionError } from '../errors/connection-error.ts';

/** An open connection to a verified peer, for one request. */
export interface Connection {
  readonly stream: Duplex;
  /** The socket or URL, for messages. */
  readonly name: string;
  /** The header `Host`. */
  readonly host: string;
  /** A proxy's path before `/v1`; usually empty. */
  readonly prefix: string;
  /**
   * Set if the host has switched to its next TLS key. The client knows a host's keys by their hashes, called pins, and
   * the key that the host presented matches a pin other than the first.
   */
  readonly hasNewKey?: boolean;
  /** Set if the peer is known only by a certificate, and so may be a proxy. */
  readonly mayBeProxy?: boolean;
}

/** Connects to the hosts of one cluster, and remembers which host to try first. */
export interface Dialer {
  readonly type: 'socket' | 'tls' | 'ssh';
  /** Number of hosts to choose from. */
  readonly count: number;
  /** Connects to the preferred host. Without `stay`, TLS tries all others too. Rejects with `ConnectionError`. */
  connect(signal: AbortSignal, stay: boolean): Promise<Connection>;
  /** Prefers the next host. */
  moveOn(): void;
  /** Returns the error to show when no host could be reached. `last` is the error of the last attempt. */
  unreached(last: ConnectionError | undefined): ConnectionError;
  /** Closes the connections that are kept open between requests. */
  close?(): void;
}

const REASONS: Readonly<Record<string, string>> = {
  ENOENT: 'the socket does not exist',
  ECONNREFUSED: 'nothing listens on it',
  EACCES: 'permission denied',
  ENOTSOCK: 'it is not a socket',
  ECONNRESET: 'the connection was closed',
  ABORT_ERR: 'no connection in time',
  ETIMEDOUT: 'no connection in time',
  ENOTFOUND: 'the name is unknown',
  EAI_AGAIN: 'the name server does not answer',
  EHOSTUNREACH: 'no route to the host',
  ENETUNREACH: 'no route to the network',
  ERR_SSL_WRONG_VERSION_NUMBER: 'it does not speak TLS',
};

/** The code of a system error. */
export function codeOf(error: unknown): string | undefined {
  return error instanceof Error && 'code' in error && typeof error.code === 'string' ? error.code : undefined;
}

/** A system error of a connection in words; undefined for other errors. */
export function reasonOf(error: unknown): string | undefined {
  const code = codeOf(error);
  return code === undefined ? undefined : (REASONS[code] ?? code);
}
