/** Lets new sockets wait for their handshakes, as the core's {@link HandshakeQueue} decides. */
import type { Socket } from 'node:net';
import { HANDSHAKE_TURN_MS, HandshakeQueue } from '@n3x/core/wire/handshake-queue';
import type { SocketTaker } from './new-sockets.ts';

interface Waiting {
  readonly socket: Socket;
  pass(socket: Socket): void;
}

/** The new sockets of one node. */
export class Handshakes {
  readonly #queue = new HandshakeQueue<Waiting>({
    nowMs: () => performance.now(),
    idleMs: () => performance.nodeTiming.idleTime,
    isOver: ({ socket }) => socket.destroyed || (socket.remotePort === this.#openedPort && !socket.isPaused()),
    begin: ({ socket, pass }) => pass(socket.resume()),
    refuse: ({ socket }) => socket.destroy(),
  });
  #serverIps: ReadonlySet<string | undefined> = new Set();
  /** The peer's port in the last complete handshake. IP addresses have several spellings, and a mix-up only frees a place early. */
  #openedPort = 0;
  #timer: NodeJS.Timeout | undefined;

  /** Names the multiaddrs of the hosts whose sockets never wait. Before a handshake, only its IP address tells who dials. */
  setServers(addresses: readonly string[]): void {
    this.#serverIps = new Set(addresses.map((address) => address.split('/')[2]));
  }

  readonly take: SocketTaker = (socket, pass) => {
    // A paused socket keeps its first bytes, and still notices a reset.
    socket.pause().on('error', () => undefined);
    const ip = socket.remoteAddress?.replace(/^::ffff:/, '') ?? '';
    this.#queue.add({ socket, pass }, this.#serverIps.has(ip));
    this.#runLater();
  };

  /** The handshake with the peer at this multiaddr is complete. */
  opened(address: string): void {
    this.#openedPort = Number(/\/tcp\/(\d+)/.exec(address)?.[1]);
    this.#queue.run();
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
