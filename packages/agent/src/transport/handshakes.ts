/**
 * Limits how many libp2p handshakes run at once. It queues new sockets before their handshakes, as the core's
 * {@link HandshakeQueue} decides.
 */
import { isIPv6, type Socket, SocketAddress } from 'node:net';
import type { PeerAddress } from '@n3x/core/ports/transport';
import { HANDSHAKE_TURN_MS, HandshakeQueue } from '@n3x/core/wire/handshake-queue';
import type { SocketInterceptor } from './new-sockets.ts';

interface QueuedSocket {
  readonly socket: Socket;
  readonly ip: string;
  /** Hands the socket to libp2p, which begins the handshake. */
  pass(socket: Socket): void;
}

/** One spelling for each IP address. */
function canonical(text = ''): string {
  const [address = ''] = text.split('%');
  return isIPv6(address) ? new SocketAddress({ address, family: 'ipv6' }).address.replace(/^::ffff:/, '') : address;
}

const ipIn = (multiaddr: string): string => canonical(multiaddr.split('/')[2]);

/** The new sockets of one node. */
export class Handshakes {
  readonly #queue = new HandshakeQueue<QueuedSocket>({
    nowMs: () => performance.now(),
    idleMs: () => performance.nodeTiming.idleTime,
    addressOf: ({ ip }) => ip,
    /**
     * A handshake is over if its socket is gone, or if the socket has been started and its port is that of the last
     * completed handshake.
     */
    isOver: ({ socket }) => socket.destroyed || (socket.remotePort === this.#lastOpenedPort && !socket.isPaused()),
    begin: ({ socket, pass }) => pass(socket.resume()),
    refuse: ({ socket }) => socket.destroy(),
  });
  #announcedIps: ReadonlySet<string> = new Set();
  /**
   * The IP address of each server's last connection, by peer id. It is needed because a server may announce a DNS name,
   * or be behind a NAT.
   */
  #seenIps: Map<string, string | undefined> = new Map();
  /**
   * The peer's port in the last completed handshake, which identifies the socket that has finished. If another peer has
   * the same port, a slot is only freed early.
   */
  #lastOpenedPort = 0;
  #timer: NodeJS.Timeout | undefined;

  /**
   * Sets the hosts whose sockets never wait. They are recognised by IP address, because nothing else is known before
   * the handshake.
   */
  setServers(servers: readonly PeerAddress[]): void {
    this.#announcedIps = new Set(servers.flatMap(({ addresses }) => addresses.map(ipIn)));
    this.#seenIps = new Map(servers.map(({ peerId }) => [peerId, this.#seenIps.get(peerId)]));
  }

  readonly take: SocketInterceptor = (socket, pass) => {
    // A paused socket keeps its first bytes, and still notices a reset.
    socket.pause().on('error', () => undefined);
    const ip = canonical(socket.remoteAddress);
    this.#queue.add({ socket, ip, pass }, this.#announcedIps.has(ip) || [...this.#seenIps.values()].includes(ip));
    this.#runLater();
  };

  /** The handshake with this peer is complete. `address` is its multiaddr. */
  opened(peerId: string, address: string, direction: 'inbound' | 'outbound'): void {
    if (this.#seenIps.has(peerId)) this.#seenIps.set(peerId, ipIn(address));
    if (direction === 'outbound') return;
    this.#lastOpenedPort = Number(/\/tcp\/(\d+)/.exec(address)?.[1]);
    this.#queue.run();
  }

  /** Closes the queued sockets. The listener could not finish closing while they are open. */
  stop(): void {
    this.#queue.clear();
  }

  #runLater(): void {
    if (this.#timer !== undefined || this.#queue.isEmpty) return;
    this.#timer = setTimeout(() => {
      this.#timer = undefined;
      this.#queue.run();
      this.#runLater();
    }, HANDSHAKE_TURN_MS);
  }
}
