/** The daemon's transport: messages of Raft and snapshots over libp2p streams, only between members. */

import type { BackoffLimits } from '@n3x/core/base/backoff';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { same } from '@n3x/core/machine/state/difference';
import type { Dialling, PeerAddress, TransportPort } from '@n3x/core/ports/transport';
import { CROWD_MS } from '@n3x/core/ports/transport';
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
const HOLD_MS = 15_000;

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
  /** Whether this host's cluster is a recovered version of the one with that id. Default: never. */
  supersedes?(clusterId: string): boolean;
  /** A member belongs to another cluster now, which is a recovered version of this host's. */
  onSuperseded?(id: NodeId): void;
  /** Whether the host with that id has joined after this host's state. Default: never. */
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
  #dialling: Dialling | undefined;
  #checked = 0;
  #stated: readonly PeerAddress[] | undefined;
  #addresses: readonly string[] = [];
  #movedAtMs = Number.NEGATIVE_INFINITY;
  /** By host id: the time until which a link is kept although `#dialling` does not ask for it. */
  readonly #heldMs = new Map<NodeId, number>();
  readonly #news: AddressNews;
  readonly #keys: KeyNews;
  #endConnectionNews: (() => void) | undefined;
  #checks: NodeJS.Timeout | undefined;
  #lastCheck = 0;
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
      onStream: (id) => this.#link(id),
      onBusy: (id, connection) => this.#links.get(id)?.busy(connection),
    });
    this.#keys = new KeyNews(options.node, options.log, (peers) => this.#connectTo(peers));
    this.#news = new AddressNews({
      node: options.node,
      log: options.log,
      isMember: (peerId) => this.#byPeerId.has(peerId),
      stated: (peerId) => this.#byPeerId.get(peerId)?.addresses,
      // The log tells agents about other agents.
      listeners: (about) => {
        const isForAll = about.some(
          (peerId) => peerId === options.node.peerId || this.#dials(this.memberOf(peerId)?.id ?? 0),
        );
        return [...this.#links].flatMap(([id, link]) => (isForAll || this.#dials(id) ? link.peer.peerId : []));
      },
      onNews: (peerId) => this.#moved(peerId),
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
    await this.#news.start();
    await this.#keys.start();
    this.#endConnectionNews = node.onConnection((peerId) => {
      const peer = this.#byPeerId.get(peerId);
      if (peer === undefined) return;
      this.#links.get(peer.id)?.wake();
      this.#news.met(peerId);
    });
    this.#lastCheck = performance.now();
    this.#checks = setInterval(() => this.#check(), this.#tuning.checkMs);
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
    if (peers !== this.#stated || dialling === undefined) this.#connectTo(this.#keys.latest(peers));
    else for (const id of [...this.#links.keys(), ...dialling.only]) this.#link(id);
    this.#stated = peers;
    this.#nameServers();
  }

  /**
   * Tells the node which hosts skip the handshake queue: those that this host dials. In a small cluster these are all
   * members. They include an agent's relays, and the agents that the leader dials.
   */
  #nameServers(): void {
    const ids = [...(this.#dialling?.only ?? this.#byId.keys())];
    this.#options.node.setServers(ids.flatMap((id) => this.peer(id) ?? []));
  }

  #connectTo(peers: readonly PeerAddress[]): void {
    const { node, hostId } = this.#options;
    const others = new Map(peers.filter((peer) => peer.id !== hostId).map((peer) => [peer.id, peer]));
    for (const [id, { peerId }] of this.#byId) {
      if (others.get(id)?.peerId === peerId) continue;
      this.#byId.delete(id);
      this.#link(id);
      this.#acceptor.drop(id);
    }
    this.#byId = others;
    this.#byPeerId.clear();
    for (const peer of others.values()) this.#byPeerId.set(peer.peerId, peer);
    node.setMembers(new Set(this.#byPeerId.keys()));
    this.#news.forgetOld();
    for (const peer of others.values()) {
      this.#link(peer.id);
      this.#links.get(peer.id)?.setAddresses(this.#addressesOf(peer));
    }
  }

  #dials(id: NodeId): boolean {
    return this.#dialling?.only.has(id) ?? true;
  }

  /** Opens or closes the link to a host, as it is needed now. */
  #link(id: NodeId): void {
    const peer = this.#byId.get(id);
    const link = this.#links.get(id);
    if (
      peer === undefined ||
      !(this.#dials(id) || this.#heldMs.has(id) || (this.#dialling?.answers && this.#acceptor.has(id)))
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
      for (const id of this.#links.keys()) this.#heldMs.set(id, now + HOLD_MS);
    if (this.#addresses.length > 0 && !same(addresses, this.#addresses)) this.#movedAtMs = now;
    this.#addresses = addresses;
    for (const link of this.#links.values()) link.doubt(now);
    this.#news.announce(addresses);
  }

  /** Adds possible addresses of a member that did not come from its own messages. */
  heardOf(peerId: string, addresses: readonly string[]): void {
    this.#news.heardOf(peerId, addresses);
  }

  /** Whether any peer is disconnected. */
  get isMissingPeers(): boolean {
    return [...this.#links.values()].some(({ connected }) => !connected);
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

  /** Holds back messages until {@link resume}, because the loop has too many waiting inputs. */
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
    clearInterval(this.#checks);
    this.#endConnectionNews?.();
    for (const link of this.#links.values()) link.close();
    this.#links.clear();
    this.#byId.clear();
    this.#byPeerId.clear();
    this.#acceptor.close();
    await this.#keys.stop();
    await this.#news.stop();
    await this.#options.node.unserve(PEER_PROTOCOL);
    this.#options.node.dismissMembers();
  }

  /** All known addresses of a peer, the latest first. */
  #addressesOf({ peerId, addresses }: PeerAddress): string[] {
    return [...new Set([...this.#news.addressesOf(peerId), ...addresses])];
  }

  #moved(peerId: string): void {
    const peer = this.#byPeerId.get(peerId);
    const link = peer === undefined ? undefined : this.#links.get(peer.id);
    if (peer === undefined || link === undefined) return;
    link.setAddresses(this.#addressesOf(peer));
    link.moved();
    this.#nameServers();
  }

  /**
   * The limits of the reconnect delay. An agent's delay grows with the cluster's size, to spread the handshakes when a
   * server returns. An agent that has just changed its own key or addresses is exempt: it reconnects alone, and must do
   * so within its lease.
   */
  #backoff(): BackoffLimits {
    const hasChanged = performance.now() - Math.max(this.#movedAtMs, this.#options.node.rekeyedAtMs) < HOLD_MS;
    const crowd = this.#dialling?.answers === false && !hasChanged ? this.#byId.size : 0;
    const { backoffFirstMs, backoffLastMs } = this.#tuning;
    return [Math.max(backoffFirstMs, crowd * CROWD_MS.first), Math.max(backoffLastMs, crowd * CROWD_MS.last)];
  }

  #newLink(peer: PeerAddress): PeerLink {
    const compareKeys = (): void => void this.#keys.ask(this.peer(peer.id) ?? peer);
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

  #check(): void {
    const now = performance.now();
    const late = Math.max(0, now - this.#lastCheck - this.#tuning.checkMs * 1.5);
    this.#lastCheck = now;
    this.#checked++;
    for (const [id, link] of this.#links) {
      const isSparse = (this.#dialling?.answers === false || !this.#dials(id)) && !this.#heldMs.has(id);
      link.check(now, late, !isSparse || (this.#checked + id) % SPARSE_CHECKS === 0);
    }
    if (this.#dialling !== undefined) this.#checkUnlinked(now);
  }

  /**
   * Keeps a link to each peer whose connection is used by a copy or a console, because only a link notices a dead
   * connection. Also drops expired links, and closes unused connections.
   */
  #checkUnlinked(now: number): void {
    const { node } = this.#options;
    for (const peerId of node.peersUsing((protocol) => protocol !== PEER_PROTOCOL && protocol !== ADDRESS_PROTOCOL)) {
      const peer = this.memberOf(peerId);
      if (peer !== undefined) this.#heldMs.set(peer.id, now + HOLD_MS);
    }
    for (const [id, untilMs] of this.#heldMs) {
      if (now >= untilMs) this.#heldMs.delete(id);
      this.#link(id);
    }
    if (this.#checked % SPARSE_CHECKS === 0) node.closeUnused();
  }
}
