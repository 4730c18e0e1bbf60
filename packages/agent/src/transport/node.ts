/**
 * The libp2p node of a host: TCP, Noise encryption, yamux streams, and a filter that decides who may connect. Members
 * and expected installers always may. Others may connect only while this host accepts joins, a few at a time and for a
 * short time. The protocols of members refuse them.
 */

import { noise } from '@chainsafe/libp2p-noise';
import type { Connection, Libp2p, Listener, PeerId, Stream, StreamHandlerOptions } from '@libp2p/interface';
import { tcp } from '@libp2p/tcp';
import { type Multiaddr, multiaddr } from '@multiformats/multiaddr';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import type { JournalPort } from '@n3x/core/ports/journal';
import type { PeerAddress } from '@n3x/core/ports/transport';
import { createLibp2p } from 'libp2p';
import { DirectLinks } from './direct-links.ts';
import { asError, errorText } from './error-text.ts';
import { Handshakes } from './handshakes.ts';
import type { Identity } from './identity.ts';
import { type ListenKeys, listenError } from './listen-error.ts';
import { yamuxMuxer } from './muxer.ts';
import { withSocketInterceptor } from './new-sockets.ts';
import { racingDials } from './racing-dials.ts';

/** Writes a line to the daemon's journal. */
export type Log = JournalPort['log'];

export interface PeerNodeOptions {
  readonly identity: Identity;
  /** Multiaddrs to listen on, such as `/ip4/0.0.0.0/tcp/4300`. May be empty. */
  readonly listen: readonly string[];
  /** The names of the configuration settings that `listen` comes from, for error messages. */
  readonly keys?: ListenKeys;
  /** Source IP address of outgoing connections. By default the kernel chooses it. */
  readonly dialFrom?: string;
  readonly log: Log;
  /** Maximum number of concurrent connections from non-members. */
  readonly maxNonMembers?: number;
  /** Maximum duration of such a connection, in ms. */
  readonly nonMemberMs?: number;
}

/** Accepts a stream opened by a peer. It must attach its listeners before it returns. */
export type StreamAcceptor = (stream: Stream, connection: Connection) => void;

/** A libp2p node that is not started yet. */
function newLibp2p(
  options: PeerNodeOptions,
  listen: string[],
  filter: PeerFilter,
  addressesBeingDialled: ReadonlyMap<string, readonly Multiaddr[]>,
): Promise<Libp2p> {
  // libp2p passes these options on to `net.connect`.
  const dialOpts = { noDelay: true, localAddress: options.dialFrom };
  // New sockets pass two stages before libp2p: direct links for bulk data are split off, and the others queue for their
  // handshake.
  const queuedTcp = withSocketInterceptor(tcp({ dialOpts, listenOpts: { noDelay: true } }), filter.handshakes.take);
  return createLibp2p({
    start: false,
    privateKey: options.identity.privateKey,
    addresses: { listen },
    transports: [
      racingDials(
        withSocketInterceptor(queuedTcp, filter.directLinks.take),
        (peerId) => addressesBeingDialled.get(peerId) ?? [],
      ),
    ],
    connectionEncrypters: [noise()],
    streamMuxers: [yamuxMuxer],
    // Each peer link detects a dead connection itself, without opening a stream for each check.
    connectionMonitor: { enabled: false },
    connectionManager: {
      maxConnections: 4_096,
      maxParallelDials: 32,
      dialTimeout: 6_000,
      // One dial tries all addresses, each for a shorter time.
      addressDialTimeout: 6_000,
      // The default is 5 per second from one address, which is too low for a few hosts behind one address.
      inboundConnectionThreshold: 200,
      maxIncomingPendingConnections: 64,
      // Peer links reconnect themselves, so libp2p need not try too.
      reconnectRetries: 0,
    },
    connectionGater: {
      denyInboundEncryptedConnection: (peer: PeerId) => !filter.admits(peer.toString()),
    },
  });
}

/** The running libp2p node of a host. */
export class PeerNode {
  /** Monotonic time at which the last call of {@link rekey} began. */
  rekeyedAtMs = Number.NEGATIVE_INFINITY;
  #libp2p: Libp2p;
  readonly #filter: PeerFilter;
  readonly #listeners = new Set<Listener>();
  readonly #handlers = new Map<string, readonly [StreamAcceptor, StreamHandlerOptions]>();
  readonly #connectionWatchers = new Set<(peerId: string) => void>();
  /** Connections by peer id. A lookup in libp2p's own list gets slower with every connection. */
  readonly #connections = new Map<string, Connection[]>();
  /** Connections that had no stream at the last {@link closeUnused}, and have not been used since. */
  #unused = new Set<Connection>();
  /** The listening addresses, saved for the duration of {@link rekey}. */
  #addressesDuringRekey: string[] | undefined;
  #stopped = false;
  readonly #configuredAddresses: readonly string[];
  /** Addresses of peers that are being dialled, by peer id. */
  readonly #dialled: Map<string, readonly Multiaddr[]>;
  #options: PeerNodeOptions;
  /** The second node, for the storage network. See {@link sibling}. */
  #sibling: PeerNode | undefined;

  private constructor(
    options: PeerNodeOptions,
    libp2p: Libp2p,
    filter: PeerFilter,
    configured: readonly string[],
    dialled: Map<string, readonly Multiaddr[]>,
  ) {
    this.#options = options;
    this.#libp2p = libp2p;
    this.#filter = filter;
    this.#configuredAddresses = configured;
    this.#dialled = dialled;
  }

  /**
   * Starts to listen, without accepting anyone yet. Throws {@link N3xError} `N3X_CONFIG` when it cannot listen on an
   * address.
   */
  static async start(options: PeerNodeOptions): Promise<PeerNode> {
    const filter = new PeerFilter(options);
    const listen = options.listen.map((text) => parseAddress(text).toString());
    const dialled = new Map<string, readonly Multiaddr[]>();
    try {
      const node = new PeerNode(options, await newLibp2p(options, listen, filter, dialled), filter, listen, dialled);
      await node.#listen();
      return node;
    } catch (cause) {
      throw listenError(listen, cause, options.keys);
    }
  }

  async #listen(): Promise<void> {
    const libp2p = this.#libp2p;
    libp2p.addEventListener('transport:listening', (event) => this.#listeners.add(event.detail));
    libp2p.addEventListener('transport:close', (event) => this.#listeners.delete(event.detail));
    libp2p.addEventListener('connection:open', ({ detail }) => {
      const peerId = detail.remotePeer.toString();
      this.#connections.set(peerId, [...this.connections(peerId), detail]);
      this.#filter.opened(detail);
      for (const watcher of this.#connectionWatchers) watcher(peerId);
    });
    libp2p.addEventListener('connection:close', ({ detail }) => {
      const peerId = detail.remotePeer.toString();
      const others = this.connections(peerId).filter((one) => one !== detail);
      if (others.length > 0) this.#connections.set(peerId, others);
      else this.#forget(libp2p, detail.remotePeer);
      this.#filter.closed(detail);
    });
    for (const [protocol, [acceptor, limits]] of this.#handlers) await libp2p.handle(protocol, acceptor, limits);
    await libp2p.start();
  }

  /**
   * Deletes the records of a peer. libp2p would otherwise keep every peer that it has ever met, including non-members.
   * n3x does not need libp2p's records, because it tracks addresses itself.
   */
  #forget(libp2p: Libp2p, peer: PeerId): void {
    const peerId = peer.toString();
    this.#connections.delete(peerId);
    libp2p.peerStore.delete(peer).catch((error: unknown) => {
      this.#options.log('debug', 'transport.peerKept', { peerId, problem: errorText(error) });
    });
  }

  /**
   * Continues under another key, with the same addresses, members and protocols. All connections end. Do not stop the
   * node meanwhile. If this rejects, the node no longer works.
   */
  async rekey(identity: Identity): Promise<void> {
    if (this.#stopped) return;
    const options = { ...this.#options, identity };
    this.rekeyedAtMs = performance.now();
    this.#addressesDuringRekey = this.addresses();
    const next = await newLibp2p(options, this.#addressesDuringRekey, this.#filter, this.#dialled);
    for (const connection of this.#libp2p.getConnections()) connection.abort(new Error('this host changes its key'));
    await this.#libp2p.stop();
    this.#listeners.clear();
    this.#libp2p = next;
    this.#options = options;
    await this.#listen();
    this.#addressesDuringRekey = undefined;
    await this.#sibling?.rekey(identity);
  }

  /**
   * Starts a second node with the same identity and members. It has its own connections and protocols, and admits no
   * non-members. The caller stops it, also before starting another. Throws like {@link start}.
   */
  async sibling(options: Pick<PeerNodeOptions, 'listen' | 'keys' | 'dialFrom'>): Promise<PeerNode> {
    this.#sibling = await PeerNode.start({ ...this.#options, ...options });
    this.#sibling.setMembers(this.#filter.members);
    return this.#sibling;
  }

  /** The keys that this host has replaced. */
  get formerKeys(): NonNullable<Identity['formerKeys']> {
    return this.#options.identity.formerKeys ?? [];
  }

  /** Accepts connections for bulk data on the ports of this node. */
  get directLinks(): DirectLinks {
    return this.#filter.directLinks;
  }

  /** Source IP address of outgoing connections. Undefined if the kernel chooses it. */
  get dialFrom(): string | undefined {
    return this.#options.dialFrom;
  }

  /** Peer id of this host. */
  get peerId(): string {
    return this.#libp2p.peerId.toString();
  }

  /**
   * Listening multiaddrs of the node, without its peer id. `0.0.0.0` and `::` stay unchanged. In libp2p's own list, the
   * machine's addresses replace them, and public ones are missing until others have confirmed them.
   */
  addresses(): string[] {
    if (this.#addressesDuringRekey !== undefined) return this.#addressesDuringRekey;
    const out = new Set<string>();
    for (const listener of this.#listeners) {
      for (const address of listener.getAddrs()) out.add(this.#asConfigured(address.toString()));
    }
    return [...out];
  }

  /**
   * Replaces the IP in `address` with `0.0.0.0` or `::`, if the configuration has that wildcard and not the IP itself.
   */
  #asConfigured(address: string): string {
    const [, family, ip, ...rest] = address.split('/');
    const unspecified = family === 'ip6' ? '::' : '0.0.0.0';
    const isConfigured = (host: string | undefined) =>
      this.#configuredAddresses.some((text) => text.startsWith(`/${family}/${host}/`));
    return isConfigured(unspecified) && !isConfigured(ip) ? `/${family}/${unspecified}/${rest.join('/')}` : address;
  }

  /** Replaces the set of peer ids that may always connect. Cuts the connections of removed ones. */
  setMembers(peerIds: ReadonlySet<string>): void {
    const former = this.#filter.members;
    this.#filter.members = peerIds;
    this.#sibling?.setMembers(peerIds);
    for (const connection of this.#libp2p.getConnections()) {
      const peerId = connection.remotePeer.toString();
      // A peer that has become a member no longer counts against the limits for non-members.
      if (peerIds.has(peerId)) this.#filter.closed(connection);
      if (former.has(peerId) && !peerIds.has(peerId)) connection.abort(new Error('this peer is no longer a member'));
    }
  }

  /** Names the hosts whose new connections skip the queue of handshakes. */
  setServers(servers: readonly PeerAddress[]): void {
    this.#filter.handshakes.setServers(servers);
    this.#sibling?.setServers(servers);
  }

  /** Clears the set of members, and closes their connections after all data has been sent. Resolves immediately. */
  dismissMembers(): void {
    const former = this.#filter.members;
    this.#filter.members = new Set();
    this.#sibling?.dismissMembers();
    for (const connection of this.#libp2p.getConnections()) {
      if (!former.has(connection.remotePeer.toString())) continue;
      connection.close().catch((error: unknown) => {
        connection.abort(asError(error));
      });
    }
  }

  /** Whether `peerId` is in the set of members. */
  isMember(peerId: string): boolean {
    return this.#filter.members.has(peerId);
  }

  /** Whether non-members may connect, to use the join protocol. */
  allowNonMembers(allowed: boolean): void {
    this.#filter.allowsNonMembers = allowed;
  }

  /**
   * Sets the test for non-members that may connect without the limits on number and duration, such as accepted
   * installers.
   */
  expect(isExpected: (peerId: string) => boolean): void {
    this.#filter.isExpected = isExpected;
  }

  /**
   * Returns the open connection to `peerId`, or dials `addresses` and returns the first that connects. Rejects with
   * libp2p's errors.
   */
  async connect(peerId: string, addresses: readonly string[], signal: AbortSignal): Promise<Connection> {
    const [open] = this.connections(peerId);
    if (open !== undefined) {
      this.#unused.delete(open);
      return open;
    }
    const targets = addresses.map((address) => multiaddr(`${address}/p2p/${peerId}`));
    const [first] = targets;
    if (first === undefined) throw new Error('no address of the peer is known');
    // libp2p gets only the first address. The wrapped transport looks up the others here, and races them.
    this.#dialled.set(peerId, targets);
    try {
      return await this.#libp2p.dial(first, { signal });
    } finally {
      if (this.#dialled.get(peerId) === targets) this.#dialled.delete(peerId);
    }
  }

  /**
   * A new connection to any peer at `address`. Its `remotePeer` is the proven identity. Rejects with libp2p's errors.
   */
  async connectToAnyone(address: string, signal: AbortSignal): Promise<Connection> {
    return await this.#libp2p.dial(multiaddr(address), { signal, force: true });
  }

  /** Connections with `peerId`, the newest first. After an address change, older ones may be dead without any sign. */
  connections(peerId: string): Connection[] {
    return (this.#connections.get(peerId) ?? [])
      .filter((connection) => connection.status === 'open')
      .sort((a, b) => b.timeline.open - a.timeline.open);
  }

  /** Yields the peers with an open stream whose protocol passes the given test. */
  *peersUsing(matches: (protocol: string) => boolean): Generator<string> {
    for (const [peerId, connections] of this.#connections) {
      if (connections.some(({ streams }) => streams.some(({ protocol }) => protocol && matches(protocol))))
        yield peerId;
    }
  }

  /** Closes the connections with members that have had no stream since the last call. */
  closeUnused(): void {
    const all = [...this.#connections].flatMap(([peerId, connections]) => (this.isMember(peerId) ? connections : []));
    const unused = all.filter(({ streams }) => streams.length === 0);
    for (const one of unused) if (this.#unused.has(one)) one.abort(new Error('this connection is not in use'));
    this.#unused = new Set(unused);
  }

  /** Calls `listener` for each new connection, whichever side opened it. Returns a function that unsubscribes. */
  onConnection(listener: (peerId: string) => void): () => void {
    this.#connectionWatchers.add(listener);
    return () => void this.#connectionWatchers.delete(listener);
  }

  /** Accepts streams of `protocol` from now on. `limits` applies per connection. */
  async serve(protocol: string, acceptor: StreamAcceptor, limits: StreamHandlerOptions): Promise<void> {
    const markUsedAndAccept: StreamAcceptor = (stream, connection) => {
      this.#unused.delete(connection);
      acceptor(stream, connection);
    };
    this.#handlers.set(protocol, [markUsedAndAccept, limits]);
    await this.#libp2p.handle(protocol, markUsedAndAccept, limits);
  }

  /** Stops accepting streams of `protocol`. */
  async unserve(protocol: string): Promise<void> {
    this.#handlers.delete(protocol);
    await this.#libp2p.unhandle(protocol);
  }

  /** Closes every connection and stops listening. */
  async stop(): Promise<void> {
    this.#stopped = true;
    this.#filter.stop();
    await this.#libp2p.stop();
  }
}

/** Decides who may connect. */
class PeerFilter {
  members: ReadonlySet<string> = new Set();
  allowsNonMembers = false;
  isExpected = (_peerId: string): boolean => false;
  readonly directLinks = new DirectLinks();
  readonly handshakes = new Handshakes();
  /** The connections of non-members, each with the timer that ends it. */
  readonly #nonMembers = new Map<Connection, NodeJS.Timeout>();
  readonly #maxNonMembers: number;
  readonly #nonMemberMs: number;
  readonly #log: Log;

  constructor(options: PeerNodeOptions) {
    this.#maxNonMembers = options.maxNonMembers ?? 8;
    this.#nonMemberMs = options.nonMemberMs ?? 15_000;
    this.#log = options.log;
  }

  /** Whether a connection opened by `peerId` may continue. */
  admits(peerId: string): boolean {
    if (this.members.has(peerId) || this.isExpected(peerId)) return true;
    const admitted = this.allowsNonMembers && this.#nonMembers.size < this.#maxNonMembers;
    if (!admitted) this.#log('debug', 'transport.connectionRefused', { peerId });
    return admitted;
  }

  /**
   * Records a new connection. If it is an inbound one from a non-member that is not expected, starts its time limit.
   */
  opened(connection: Connection): void {
    const peerId = connection.remotePeer.toString();
    this.handshakes.opened(peerId, connection.remoteAddr.toString(), connection.direction);
    if (connection.direction === 'outbound' || this.members.has(peerId) || this.isExpected(peerId)) return;
    const timer = setTimeout(() => {
      this.#nonMembers.delete(connection);
      if (!this.members.has(peerId) && !this.isExpected(peerId))
        connection.abort(new Error('a non-member stayed too long'));
    }, this.#nonMemberMs);
    this.#nonMembers.set(connection, timer.unref());
  }

  /** Stops counting and timing a connection as a non-member's. */
  closed(connection: Connection): void {
    clearTimeout(this.#nonMembers.get(connection));
    this.#nonMembers.delete(connection);
  }

  stop(): void {
    this.handshakes.stop();
    for (const timer of this.#nonMembers.values()) clearTimeout(timer);
    this.#nonMembers.clear();
  }
}

/** Throws {@link N3xError} `N3X_CONFIG` when `text` is not a TCP multiaddr. */
export function parseAddress(text: string): Multiaddr {
  let address: Multiaddr;
  try {
    address = multiaddr(text);
  } catch (cause) {
    throw new N3xError(ERROR_CODES.config, `${text} is not a valid address, such as /ip4/192.0.2.7/tcp/4300`, {
      cause,
    });
  }
  if (!address.getComponents().some((component) => component.name === 'tcp')) {
    throw new N3xError(ERROR_CODES.config, `${text} has no TCP port: write it like /ip4/192.0.2.7/tcp/4300`);
  }
  return address;
}
