/** One TCP port of the remote API. It speaks TLS, and hands each connection to the HTTP server. */
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { createServer, type SecureContextOptions, type Server, type TLSSocket } from 'node:tls';
import { describeError, N3xError } from '@n3x/core/base/errors';
import type { JournalPort } from '@n3x/core/ports/journal';
import { plainAddress } from '@n3x/serve/plain-address';
import type { Credentials } from '../../http/credentials.ts';
import type { UnauthenticatedConnections } from '../../http/unauthenticated.ts';
import type { ApiServer } from '../server.ts';

/** Idle time in ms after which the kernel sends TCP keep-alive probes. */
const PROBE_AFTER_MS = 30_000;

/** Everything that the ports of a host share. */
export interface ListenerContext extends Pick<ApiServer, 'accept'> {
  readonly unauthenticated: UnauthenticatedConnections;
  readonly journal: Pick<JournalPort, 'log'>;
  /** Whether the host currently accepts connections, and with them API keys. */
  answers(): boolean;
  /** The address of the client behind a request. It differs from `peer` if that is a trusted proxy. */
  clientOf(peer: string, request: IncomingMessage): string;
}

function tlsOptions({ cert, key }: Credentials): SecureContextOptions {
  return { cert, key, minVersion: 'TLSv1.3' };
}

/** Identifies a connection by its endpoints. A TCP socket and the TLS socket on top of it have the same key. */
function connectionKey({ remoteAddress, remotePort, localAddress }: Socket): string {
  return `${remoteAddress} ${remotePort} ${localAddress}`;
}

/** One port. */
export class TlsListener {
  readonly #context: ListenerContext;
  readonly #server: Server;
  /**
   * The open connections, by {@link connectionKey}. `proven` is called once a connection has sent a valid key, and
   * stops counting it as unauthenticated.
   */
  readonly #open = new Map<string, { readonly socket: Socket; readonly peer: string; readonly proven: () => void }>();
  #credentials: Credentials;

  constructor(context: ListenerContext, credentials: Credentials) {
    this.#context = context;
    this.#credentials = credentials;
    this.#server = createServer({
      ...tlsOptions(credentials),
      ALPNProtocols: ['http/1.1', 'http/1.0'],
      noDelay: true,
      keepAlive: true,
      keepAliveInitialDelay: PROBE_AFTER_MS,
    });
    this.#server.on('connection', (socket: Socket) => this.#onConnection(socket));
    this.#server.on('secureConnection', (socket) => this.#onSecureConnection(socket));
    this.#server.on('tlsClientError', (_error, socket) => socket.destroy());
  }

  /**
   * Starts listening and returns the bound port, which the system chooses if `port` is 0. Rejects with `N3X_CONFIG`.
   */
  async listen(host: string, port: number): Promise<number> {
    try {
      await once(this.#server.listen({ host, port, ipv6Only: host.includes(':') }), 'listening');
    } catch (cause) {
      throw new N3xError('N3X_CONFIG', `api.listen: cannot listen at ${host} port ${port}`, { cause });
    }
    // Later errors concern single connections, for example when the process has too many files open.
    this.#server.on('error', (error) =>
      this.#context.journal.log('warn', 'remote.error', { error: describeError(error) }),
    );
    const bound = this.#server.address();
    return typeof bound === 'object' && bound !== null ? bound.port : port;
  }

  /** Presents this certificate to new connections. Open connections continue. */
  show(credentials: Credentials): void {
    if (credentials !== this.#credentials) this.#server.setSecureContext(tlsOptions(credentials));
    this.#credentials = credentials;
  }

  /** Ends all connections. */
  cut(): void {
    for (const { socket } of this.#open.values()) socket.destroy();
  }

  /** Frees the port and ends all connections. */
  close(): void {
    this.#server.close();
    this.cut();
  }

  #onConnection(socket: Socket): void {
    const peer = plainAddress(socket.remoteAddress ?? '');
    if (peer === undefined || !this.#context.answers()) {
      socket.destroy();
      return;
    }
    const ends = connectionKey(socket);
    const release = this.#context.unauthenticated.add(peer, () => socket.destroy());
    this.#open.set(ends, { socket, peer, proven: release });
    socket.once('close', () => {
      release();
      if (this.#open.get(ends)?.socket === socket) this.#open.delete(ends);
    });
  }

  #onSecureConnection(socket: TLSSocket): void {
    const connection = this.#open.get(connectionKey(socket));
    if (connection === undefined) {
      socket.destroy();
      return;
    }
    const { peer, proven } = connection;
    // One direction of a tunnel to a guest may end before the other.
    socket.allowHalfOpen = true;
    this.#context.accept(socket, { via: 'tls', proven, addressOf: (request) => this.#context.clientOf(peer, request) });
  }
}
