/**
 * The daemon's transport: carries Raft messages and snapshots over libp2p streams, only between members. A link is this
 * host's outgoing stream to one peer, with its pings and reconnects. The acceptor handles the incoming streams.
 */

import type { BackoffLimits } from '@n3x/core/base/backoff';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { NONE } from '@n3x/core/base/none';
import { same } from '@n3x/core/machine/state/difference';
import type { Dialling, PeerAddress, TransportPort } from '@n3x/core/ports/transport';
import { BACKOFF_PER_HOST_MS } from '@n3x/core/ports/transport';
import type { NodeId } from '@n3x/core/raft/types';
import { encodePeerMessage, WIRE_VERSION } from '@n3x/core/wire/codec';
import type { Hello } from '@n3x/core/wire/hello';
import type { PeerMessage } from '@n3x/core/wire/peer-message';
import { ADDRESS_PROTOCOL, AddressNews } from './address-news.ts';
import { KeyNews } from './key-news.ts';
import type { Log, PeerNode } from './node.ts';
import { PeerAcceptor } from './peer-acceptor.ts';
import { PEER_PROTOCOL, PeerLink, type PeerLinkStats } from './peer-link.ts';
import { DEFAULT_TUNING, type TransportTuning } from './tuning.ts';

/**
 * A link between an agent and its relay may ping in only one of this many checks. Otherwise pings would be most of its
 * traffic.
 */
const SPARSE_CHECKS = 10;
/**
 * Time in ms for which an otherwise unneeded link is kept after this host's addresses change, or after the last other
 * stream to its peer ends.
 */
const KEEP_LINK_MS = 15_000;

export interface Libp2pTransportOptions {
  readonly node: PeerNode;
  /** 32 hex digits. Streams from another cluster are refused. */
  readonly clusterId: string;
  readonly hostId: NodeId;
  readonly log: Log;
  /** A checked message from a member, with its key. Called synchronously while receiving. */
  onMessage(from: NodeId, message: PeerMessage, peerId: string): void;
  /** The connection to a peer has opened or closed. */
  onPeer(id: NodeId, connected: boolean): void;
  /** A member has got a new connection or new addresses. */
  onContact?(): void;
  /** Whether this host's cluster is a recovered version of the one with that id. Default: never. */
  supersedes?(clusterId: string): boolean;
  /** A member belongs to another cluster now, which is a recovered version of this host's. */
  onSuperseded?(id: NodeId): void;
  /** Whether the host with that id joined later than this host's copy of the state reaches. Default: never. */
  joinedLater?(id: NodeId): boolean;
  /** A member does not know this host. With `isBehind`, its state is older than this host's join. */
  onUnknown?(id: NodeId, isBehind: boolean): void;
  readonly tuning?: Partial<TransportTuning>;
}

/** Current counts, for tests and metrics. */
export interface TransportStats {
  readonly links: ReadonlyMap<NodeId, PeerLinkStats>;
  readonly receivedMessages: number;
  readonly refusedStreams: number;
}

/** The transport of one member. */
export class Libp2pTransport implements TransportPort {
  readonly #options: Libp2pTransportOptions;
  readonly #tuning: TransportTuning;
  readonly #hello: Hello;
  readonly #acceptor: PeerAcceptor;
  readonly #links = new Map<NodeId, PeerLink>();
  readonly #byPeerId = new Map<string, PeerAddress>();
  #byId = new Map<NodeId, PeerAddress>();
  /**
   * In a large cluster: the peers that this host dials (`only`), and whether it also links to peers that have dialled
   * it (`answers`, false on an agent). Undefined if it dials all members.
   */
  #dialling: Dialling | undefined;
  #checkCount = 0;
  /** The peers from the log, as last given to {@link setPeers}. */
  #peersInLog: readonly PeerAddress[] | undefined;
  #addresses: readonly string[] = [];
  #addressesChangedAtMs = Number.NEGATIVE_INFINITY;
  /** By host id: the time until which a link is kept although `#dialling` does not ask for it. */
  readonly #keepLinkUntilMs = new Map<NodeId, number>();
  readonly #addressNews: AddressNews;
  readonly #keyNews: KeyNews;
  #stopWatchingConnections: (() => void) | undefined;
  #checkTimer: NodeJS.Timeout | undefined;
  #lastCheckMs = 0;
  #running = false;

  constructor(options: Libp2pTransportOptions) {
    this.#options = options;
    this.#tuning = { ...DEFAULT_TUNING, ...options.tuning };
    this.#hello = {
      type: 'hello',
      version: WIRE_VERSION,
      clusterId: options.clusterId,
      hostId: options.hostId,
    };
    this.#acceptor = new PeerAcceptor({
      hello: this.#hello,
      log: options.log,
      tuning: this.#tuning,
      memberOf: (peerId) => this.#byPeerId.get(peerId),
      supersedes: (clusterId) => options.supersedes?.(clusterId) ?? false,
      onMessage: (from, message, peerId) => options.onMessage(from, message, peerId),
      joinedLater: (id) => options.joinedLater?.(id) ?? false,
      onStream: (id) => this.#updateLink(id),
      onBusy: (id, connection) => this.#links.get(id)?.busy(connection),
    });
    this.#keyNews = new KeyNews(options.node, options.log, (peers) => this.#replacePeers(peers));
    this.#addressNews = new AddressNews({
      node: options.node,
      log: options.log,
      isMember: (peerId) => this.#byPeerId.has(peerId),
      addressesInState: (peerId) => this.#byPeerId.get(peerId)?.addresses,
      // Chooses who hears of new addresses. News about this host or a host that it dials goes to all linked peers.
      // Other news goes only to the peers that it dials, because the log tells agents about other agents.
      recipients: (about) => {
        const isForAll = about.some(
          (peerId) => peerId === options.node.peerId || this.#dials(this.memberOf(peerId)?.id ?? NONE),
        );
        return [...this.#links].flatMap(([id, link]) => (isForAll || this.#dials(id) ? link.peer.peerId : []));
      },
      onNews: (peerId) => this.#onPeerMoved(peerId),
    });
  }

  /** Serves the peer protocol. Connects to peers once {@link setPeers} names them. */
  async start(): Promise<void> {
    const { node } = this.#options;
    this.#running = true;
    await node.serve(PEER_PROTOCOL, (stream, connection) => this.#acceptor.accept(stream, connection), {
      maxInboundStreams: 4,
      maxOutboundStreams: 4,
    });
    await this.#addressNews.start();
    await this.#keyNews.start();
    this.#stopWatchingConnections = node.onConnection((peerId) => {
      const peer = this.#byPeerId.get(peerId);
      if (peer === undefined) return;
      this.#links.get(peer.id)?.wake();
      this.#addressNews.met(peerId);
      this.#options.onContact?.();
    });
  }

  /** Runs the timer of the checks while there are other members. */
  #updateCheckTimer(): void {
    if (this.#byId.size === 0 || !this.#running) {
      clearInterval(this.#checkTimer);
      this.#checkTimer = undefined;
    } else if (this.#checkTimer === undefined) {
      this.#lastCheckMs = performance.now();
      this.#checkTimer = setInterval(() => this.#check(), this.#tuning.checkMs);
    }
  }

  send(to: NodeId, message: PeerMessage): void {
    const link = this.#links.get(to);
    if (link === undefined) return;
    if (!link.connected) {
      link.countDrop();
      return;
    }
    const payload = encodePeerMessage(message);
    if (payload.length > this.#tuning.maxFrameBytes) {
      link.countDrop();
      this.#options.log('error', 'transport.messageTooLarge', { peer: to, type: message.type, bytes: payload.length });
      return;
    }
    link.send(payload);
  }

  setPeers(peers: readonly PeerAddress[], dialling?: Dialling): void {
    if (!this.#running) throw new N3xError(ERROR_CODES.internal, 'the transport is not started');
    this.#dialling = dialling;
    // If the list of peers is unchanged, only the choice of links may need an update.
    if (peers !== this.#peersInLog || dialling === undefined) this.#replacePeers(this.#keyNews.latest(peers));
    else for (const id of [...this.#links.keys(), ...dialling.only]) this.#updateLink(id);
    this.#peersInLog = peers;
    this.#updateQueueExemptions();
  }

  /**
   * Tells the node which hosts skip the handshake queue: those that this host dials. In a small cluster these are all
   * members. They include an agent's relays, and the agents that the leader dials.
   */
  #updateQueueExemptions(): void {
    const ids = [...(this.#dialling?.only ?? this.#byId.keys())];
    this.#options.node.setServers(ids.flatMap((id) => this.peer(id) ?? []));
  }

  /**
   * Replaces the known members, drops the streams of those that have left or changed their key, and updates all links.
   */
  #replacePeers(peers: readonly PeerAddress[]): void {
    const { node, hostId } = this.#options;
    const others = new Map(peers.filter((peer) => peer.id !== hostId).map((peer) => [peer.id, peer]));
    for (const [id, { peerId }] of this.#byId) {
      if (others.get(id)?.peerId === peerId) continue;
      this.#byId.delete(id);
      this.#updateLink(id);
      this.#acceptor.drop(id);
    }
    this.#byId = others;
    this.#updateCheckTimer();
    this.#byPeerId.clear();
    for (const peer of others.values()) this.#byPeerId.set(peer.peerId, peer);
    node.setMembers(new Set(this.#byPeerId.keys()));
    this.#addressNews.forgetOld();
    for (const peer of others.values()) {
      this.#updateLink(peer.id);
      this.#links.get(peer.id)?.setAddresses(this.#addressesOf(peer));
    }
    this.#options.onContact?.();
  }

  #dials(id: NodeId): boolean {
    return this.#dialling?.only.has(id) ?? true;
  }

  /**
   * Opens or closes the link to a host. A member needs a link if this host dials it, keeps its link for a while, or
   * answers a stream from it.
   */
  #updateLink(id: NodeId): void {
    const peer = this.#byId.get(id);
    const link = this.#links.get(id);
    if (
      peer === undefined ||
      !(this.#dials(id) || this.#keepLinkUntilMs.has(id) || (this.#dialling?.answers && this.#acceptor.has(id)))
    ) {
      this.#links.delete(id);
      link?.close();
    } else if (link === undefined) this.#links.set(id, this.#newLink({ ...peer, addresses: this.#addressesOf(peer) }));
  }

  /** Tells the other members this host's new addresses, even without a quorum. */
  announce(addresses: readonly string[]): void {
    const now = performance.now();
    // Agents know only the old addresses, so their server must dial them.
    if (this.#dialling?.answers && !same(addresses, this.#addresses))
      for (const id of this.#links.keys()) this.#keepLinkUntilMs.set(id, now + KEEP_LINK_MS);
    if (this.#addresses.length > 0 && !same(addresses, this.#addresses)) this.#addressesChangedAtMs = now;
    this.#addresses = addresses;
    // The connections may have died with the old addresses, so demand a quick pong on each.
    for (const link of this.#links.values()) link.doubt(now);
    this.#addressNews.announce(addresses);
  }

  /** Adds possible addresses of a member that did not come from its own messages. */
  heardOf(peerId: string, addresses: readonly string[]): void {
    this.#addressNews.addHints(peerId, addresses);
  }

  /** Whether any peer is disconnected. */
  get isMissingPeers(): boolean {
    return [...this.#links.values()].some(({ connected }) => !connected);
  }

  /** The first `most` members with an open connection, by id, each with the other ends of its connections. */
  connectedPeers(most: number): (PeerAddress & { readonly remotes: readonly string[] })[] {
    return [...this.#links.keys()]
      .sort((a, b) => a - b)
      .values()
      .flatMap((id) => {
        const peer = this.peer(id);
        const remotes = this.#options.node.connections(peer?.peerId ?? '').map(({ remoteAddr }) => String(remoteAddr));
        return peer === undefined || remotes.length === 0 ? [] : [{ ...peer, remotes }];
      })
      .take(most)
      .toArray();
  }

  /** The member with a peer id, if there is one. */
  memberOf(peerId: string): PeerAddress | undefined {
    return this.#byPeerId.get(peerId);
  }

  /** The peer with this id, if there is one. */
  peer(id: NodeId): PeerAddress | undefined {
    const peer = this.#byId.get(id);
    return peer && { ...peer, addresses: this.#addressesOf(peer) };
  }

  /** Holds back incoming messages until {@link resume}, because the host's loop has too many waiting inputs. */
  pause(): void {
    this.#acceptor.pause();
  }

  /** Delivers messages again. */
  resume(): void {
    this.#acceptor.resume();
  }

  stats(): TransportStats {
    return {
      links: new Map([...this.#links].map(([id, link]) => [id, link.stats()])),
      receivedMessages: this.#acceptor.receivedMessages,
      refusedStreams: this.#acceptor.refusedStreams,
    };
  }

  /** Sends queued messages, ends every stream, and closes the members' connections. The node keeps running. */
  async stop(): Promise<void> {
    if (!this.#running) return;
    this.#running = false;
    this.#updateCheckTimer();
    this.#stopWatchingConnections?.();
    for (const link of this.#links.values()) link.close();
    this.#links.clear();
    this.#byId.clear();
    this.#byPeerId.clear();
    this.#acceptor.close();
    await this.#keyNews.stop();
    await this.#addressNews.stop();
    await this.#options.node.unserve(PEER_PROTOCOL);
    this.#options.node.dismissMembers();
  }

  /** All known addresses of a peer, the latest first. */
  #addressesOf({ peerId, addresses }: PeerAddress): string[] {
    return [...new Set([...this.#addressNews.addressesOf(peerId), ...addresses])];
  }

  /** Passes a peer's new addresses on to its link. */
  #onPeerMoved(peerId: string): void {
    const peer = this.#byPeerId.get(peerId);
    const link = peer === undefined ? undefined : this.#links.get(peer.id);
    if (peer === undefined || link === undefined) return;
    link.setAddresses(this.#addressesOf(peer));
    link.moved();
    this.#options.onContact?.();
    this.#updateQueueExemptions();
  }

  /**
   * The limits of the reconnect delay. An agent's delay grows with the cluster's size, to spread the handshakes when a
   * server returns. An agent that has just changed its own key or addresses is exempt: it reconnects alone, and must do
   * so within its lease.
   */
  #backoff(): BackoffLimits {
    const hasChanged =
      performance.now() - Math.max(this.#addressesChangedAtMs, this.#options.node.rekeyedAtMs) < KEEP_LINK_MS;
    const competingHosts = this.#dialling?.answers === false && !hasChanged ? this.#byId.size : 0;
    const { backoffFirstMs, backoffLastMs } = this.#tuning;
    return [
      Math.max(backoffFirstMs, competingHosts * BACKOFF_PER_HOST_MS.first),
      Math.max(backoffLastMs, competingHosts * BACKOFF_PER_HOST_MS.last),
    ];
  }

  #newLink(peer: PeerAddress): PeerLink {
    const compareKeys = (): void => void this.#keyNews.ask(this.peer(peer.id) ?? peer);
    return new PeerLink({
      node: this.#options.node,
      peer,
      hello: this.#hello,
      log: this.#options.log,
      tuning: this.#tuning,
      backoff: () => this.#backoff(),
      onConnected: (connected) => this.#options.onPeer(peer.id, connected),
      onSuperseded: () => this.#options.onSuperseded?.(peer.id),
      onUnknown: (isBehind) => {
        if (this.#options.node.formerKeys.length > 0) compareKeys();
        this.#options.onUnknown?.(peer.id, isBehind);
      },
      onOtherKey: compareKeys,
    });
  }

  /** Runs on a timer. Lets each link check that its connection is alive. */
  #check(): void {
    const now = performance.now();
    // The time by which this timer is clearly overdue. The peers are not blamed for it.
    const lateMs = Math.max(0, now - this.#lastCheckMs - this.#tuning.checkMs * 1.5);
    this.#lastCheckMs = now;
    this.#checkCount++;
    for (const [id, link] of this.#links) {
      // Links between an agent and its relay ping rarely, unless they are being kept for another reason.
      const pingsRarely = (this.#dialling?.answers === false || !this.#dials(id)) && !this.#keepLinkUntilMs.has(id);
      link.check(now, lateMs, !pingsRarely || (this.#checkCount + id) % SPARSE_CHECKS === 0);
    }
    if (this.#dialling !== undefined) this.#maintainExtraLinks(now);
  }

  /**
   * Keeps a link to each peer whose connection is used by a copy or a console, because only a link notices a dead
   * connection. Also drops expired links, and closes unused connections.
   */
  #maintainExtraLinks(now: number): void {
    const { node } = this.#options;
    for (const peerId of node.peersUsing((protocol) => protocol !== PEER_PROTOCOL && protocol !== ADDRESS_PROTOCOL)) {
      const peer = this.memberOf(peerId);
      if (peer !== undefined) this.#keepLinkUntilMs.set(peer.id, now + KEEP_LINK_MS);
    }
    for (const [id, untilMs] of this.#keepLinkUntilMs) {
      if (now >= untilMs) this.#keepLinkUntilMs.delete(id);
      this.#updateLink(id);
    }
    if (this.#checkCount % SPARSE_CHECKS === 0) node.closeUnused();
  }
}
