/**
 * Direct links: TLS connections for bulk data, to the port that libp2p listens on. Noise and yamux in JavaScript cost
 * several times the processor time of TLS in OpenSSL, and a copy on a shared connection makes heartbeats wait.
 *
 * A host gives a member a ticket over libp2p: a name and a random key. The member connects with that key as the
 * pre-shared key of TLS 1.3 (RFC 8446, section 2.2), so each side knows the other. A ticket works once. The listener
 * looks for TLS only while a ticket is out.
 */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import type { Socket } from 'node:net';
import type { ConnectionOptions, TLSSocket, Server as TlsServer } from 'node:tls';
import type { SocketInterceptor } from './new-sockets.ts';

const NAME_BYTES = 16;
/** Bytes of a ticket: its name, then its key. */
export const TICKET_BYTES = NAME_BYTES + 32;
/** First byte of a TLS handshake. A connection of libp2p begins with 0x13. */
const TLS_HANDSHAKE = 0x16;
/** Time limit in ms for the first byte of a connection, and for its handshake. */
const HANDSHAKE_TIMEOUT_MS = 5_000;
/** Maximum number of connections that have not yet shown what they are. Further ones go to libp2p, which has its own limits. */
const UNIDENTIFIED_MAX = 32;
/** Both are fast, the first one only with AES instructions. Pre-shared keys need SHA-256. */
const SUITES = { minVersion: 'TLSv1.3', ciphers: 'TLS_AES_128_GCM_SHA256:TLS_CHACHA20_POLY1305_SHA256' } as const;

/** The right to open one direct link. */
export interface Ticket {
  /** What the member needs. It is secret. */
  readonly bytes: Buffer;
  /** Resolves when the member has connected. */
  readonly link: Promise<TLSSocket>;
  /** Ends the ticket's validity. */
  withdraw(): void;
}

/** Accepts the direct links of one node. */
export class DirectLinks {
  readonly #tickets = new Map<string, { readonly key: Buffer; arrived(socket: TLSSocket): void }>();
  /** The name that a connection has claimed. The end of its handshake proves it. */
  readonly #claims = new WeakMap<TLSSocket, string>();
  #server: TlsServer | undefined;
  #unidentified = 0;

  /** Keeps the sockets of direct links, and passes the others on. */
  readonly take: SocketInterceptor = (socket, toLibp2p) => {
    if (this.#tickets.size === 0 || this.#unidentified >= UNIDENTIFIED_MAX) toLibp2p(socket);
    else void this.#dispatch(socket, toLibp2p);
  };

  /** A new ticket. The caller must withdraw it. */
  async issue(): Promise<Ticket> {
    // Load TLS only now, so that an idle host saves its memory.
    const { createServer } = await import('node:tls');
    this.#server ??= createServer(
      { ...SUITES, handshakeTimeout: HANDSHAKE_TIMEOUT_MS, pskCallback: (socket, name) => this.#keyOf(socket, name) },
      (socket) => this.#arrived(socket),
    ).on('tlsClientError', (_error, socket) => socket.destroy());
    const bytes = randomBytes(TICKET_BYTES);
    const name = bytes.toString('hex', 0, NAME_BYTES);
    const { promise: link, resolve: arrived } = Promise.withResolvers<TLSSocket>();
    this.#tickets.set(name, { key: bytes.subarray(NAME_BYTES), arrived });
    return { bytes, link, withdraw: () => void this.#tickets.delete(name) };
  }

  #keyOf(socket: TLSSocket, name: string): Buffer | null {
    this.#claims.set(socket, name);
    return this.#tickets.get(name)?.key ?? null;
  }

  /**
   * Hands an authenticated connection to the issuer of its ticket. The server has no certificate, so only a handshake
   * with a ticket's key gets here.
   */
  #arrived(socket: TLSSocket): void {
    const name = this.#claims.get(socket) ?? '';
    const ticket = this.#tickets.get(name);
    this.#tickets.delete(name);
    socket.on('error', () => undefined);
    if (ticket === undefined) socket.destroy();
    else ticket.arrived(socket);
  }

  /** Peeks at a connection's first byte, and passes the connection to the TLS server or to libp2p. */
  async #dispatch(socket: Socket, toLibp2p: (socket: Socket) => void): Promise<void> {
    this.#unidentified += 1;
    try {
      await once(socket, 'readable', { signal: AbortSignal.timeout(HANDSHAKE_TIMEOUT_MS) });
      const first: unknown = socket.read();
      if (!Buffer.isBuffer(first)) throw new Error('the connection has ended');
      socket.unshift(first);
      if (first[0] === TLS_HANDSHAKE) this.#server?.emit('connection', socket);
      else toLibp2p(socket.resume());
    } catch {
      // It was silent, or it broke. Nobody waits for it.
      socket.destroy();
    } finally {
      this.#unidentified -= 1;
    }
  }
}

/** Where a direct link goes, and the address that it comes from. */
export interface LinkAddress {
  readonly host: string;
  readonly port: number;
  readonly localAddress?: string | undefined;
}

/**
 * Opens a direct link. The bytes of its `data` events are valid only during the event, which halves the cost of
 * receiving. Rejects when the other side does not know the ticket, or on `signal`.
 */
export async function dialDirect(place: LinkAddress, ticket: Buffer, signal: AbortSignal): Promise<TLSSocket> {
  const { connect } = await import('node:tls');
  const callback = (length: number, bytes: Uint8Array): void => void socket.emit('data', bytes.subarray(0, length));
  const options: ConnectionOptions & { onread: object } = {
    ...SUITES,
    ...place,
    onread: { buffer: Buffer.allocUnsafe(65_536), callback },
    pskCallback: () => ({ identity: ticket.toString('hex', 0, NAME_BYTES), psk: ticket.subarray(NAME_BYTES) }),
    // TLS would fall back to a certificate if the other side ignored the key. So no certificate is trusted.
    ca: [],
    rejectUnauthorized: true,
  };
  const socket: TLSSocket = connect(options).setNoDelay();
  try {
    await once(socket, 'secureConnect', { signal });
    if (!socket.isSessionReused()) throw new Error('the other side did not use the ticket');
    return socket;
  } catch (error) {
    socket.on('error', () => undefined).destroy();
    throw error;
  }
}
