/**
 * The network between the simulated hosts. It guarantees only the contract of the transport port: messages may be late,
 * lost, duplicated or reordered, but never altered. Excess messages are shed. Each direction between two hosts is a
 * link with its own generator, so that events on one link do not affect others. Sessions work as in the real transport:
 * hosts connect with growing pauses, and notice a broken session immediately or only after a while.
 */
import { assert } from '@n3x/core/base/assert';
import type { Random } from '@n3x/core/base/random';
import type { Dialling, PeerAddress, TransportPort } from '@n3x/core/ports/transport';
import type { NodeId } from '@n3x/core/raft/types';
import { decodePeerMessage, encodePeerMessage } from '@n3x/core/wire/codec';
import type { PeerMessage } from '@n3x/core/wire/peer-message';
import { checkAddressing } from '@n3x/core/wire/schema';
import { WireError } from '@n3x/core/wire/wire-error';
import {
  FIRST_PAUSE_MS,
  type Incarnation,
  type Link,
  linkKey,
  type MessageInFlight,
  type NetworkHandlers,
  newLink,
} from './link.ts';
import {
  chained,
  drawChance,
  drawLatency,
  LINK_PROFILES,
  type LinkFigures,
  type LinkProfile,
  slowed,
} from './link-profile.ts';
import { messageBytes } from './message-size.ts';
import type { DetachKind, NetworkClock, NetworkEvent, NetworkStats, SimNetworkOptions } from './network-parts.ts';
import { type Obstacle, Reachability } from './reachability.ts';

export type { DetachKind, NetworkClock, NetworkEvent, NetworkStats, SimNetworkOptions };

/** The longest pause in ms between attempts to connect, as in the real transport. */
const MAX_PAUSE_MS = 2_000;
/** Minimum and maximum time in ms after which a silent peer is given up, as in the real transport. */
const DEAD_MIN_MS = 5_000;
const DEAD_MAX_MS = 7_000;
/**
 * Size of the longest message that still reaches a host under {@link SimNetwork.narrow}. Heartbeats and leases are
 * smaller, and most entries are not.
 */
const SMALL_BYTES = 200;

/** The network of a simulated world. */
export class SimNetwork {
  readonly #reachability = new Reachability();
  readonly #clock: NetworkClock;
  readonly #random: Random;
  readonly #codec: 'wire' | 'reference';
  readonly #onEvent: ((event: NetworkEvent) => void) | undefined;
  readonly #omitsSent: boolean;
  readonly #hosts = new Map<NodeId, Incarnation>();
  readonly #links = new Map<number, Link>();
  readonly #narrowHosts = new Set<NodeId>();
  #profile: LinkProfile;
  readonly #shapes = new Map<NodeId, LinkFigures | undefined>();
  readonly #counts = { sent: 0, delivered: 0, lost: 0, doubled: 0, shed: 0, refused: 0 };

  constructor(options: SimNetworkOptions) {
    this.#clock = options.clock;
    this.#random = options.random;
    this.#profile = options.profile ?? LINK_PROFILES.default;
    this.#codec = options.codec ?? 'reference';
    this.#onEvent = options.onEvent;
    this.#omitsSent = options.omitsSent === true;
  }

  /** The address of the simulated host `id`. */
  addressOf(id: NodeId): PeerAddress {
    return { id, peerId: `sim-${id}`, addresses: [`/memory/${id}`] };
  }

  /** Begins a run of host `id`, without peers. The returned port has no effect after the end of that run. */
  attach(id: NodeId, handlers: NetworkHandlers): TransportPort {
    assert(!this.#hosts.has(id), `host ${id} is attached already`);
    const host: Incarnation = { id, handlers, isAttached: true, peers: new Set(), dialling: undefined };
    this.#hosts.set(id, host);
    // A returning host does not know the sessions of its former run, so its peers soon see those sessions break.
    for (const link of this.#links.values()) {
      if (link.to === id && link.connected) this.#breakLater(link, this.#latency(link), 'gone');
    }
    return {
      send: (to, message) => {
        if (host.isAttached) this.#send(host, to, message);
      },
      setPeers: (peers, dialling) => {
        if (host.isAttached) this.#setPeers(host, peers, dialling);
      },
    };
  }

  /** Ends the run of host `id` instantly. Messages in flight to it are lost. */
  detach(id: NodeId, kind: DetachKind): void {
    const host = this.#hosts.get(id);
    if (host === undefined) return;
    this.#hosts.delete(id);
    host.isAttached = false;
    for (const peer of host.peers) {
      this.#reset(this.#link(id, peer));
      const reverseLink = this.#link(peer, id);
      if (reverseLink.connected)
        this.#breakLater(
          reverseLink,
          kind === 'process' ? this.#latency(reverseLink) : this.#drawGiveUpMs(reverseLink),
          'gone',
        );
    }
  }

  /** Forgets a host that will never return. */
  forget(id: NodeId): void {
    assert(!this.#hosts.has(id), `host ${id} is attached`);
    for (const [name, { from, to }] of this.#links) {
      if (from === id || to === id) this.#links.delete(name);
    }
  }

  /** Changes the profile of all links without their own. */
  setProfile(profile: LinkProfile): void {
    this.#profile = profile;
  }

  /** Changes the profile of one direction. Undefined restores the general one. */
  setLinkProfile(from: NodeId, to: NodeId, profile: LinkProfile | undefined): void {
    this.#link(from, to).profile = profile;
  }

  /**
   * Adds the effects of a further link to all traffic of a host, as `n3xctl host shape` does. Undefined removes them.
   */
  shape(id: NodeId, links: LinkFigures | undefined): void {
    this.#shapes.set(id, links);
  }

  /** Makes one direction `by` times slower. Returns a function that reverts this. */
  slow(from: NodeId, to: NodeId, by: number): () => void {
    const { slowdowns } = this.#link(from, to);
    slowdowns.push(by);
    return () => {
      const at = slowdowns.indexOf(by);
      if (at >= 0) slowdowns.splice(at, 1);
    };
  }

  /**
   * Loses all large messages to a host, as a switch port with too small an MTU does. Returns a function that reverts
   * this.
   */
  narrow(id: NodeId): () => void {
    this.#narrowHosts.add(id);
    return () => this.#narrowHosts.delete(id);
  }

  /** Adds an obstacle, a predicate that blocks messages between hosts. Returns a function that removes it. */
  block(obstacle: Obstacle): () => void {
    this.#reachability.add(obstacle);
    this.#reachabilityChanged();
    return () => {
      this.#reachability.remove(obstacle);
      this.#reachabilityChanged();
    };
  }

  /**
   * Delivers bytes to `to` as a frame from `from`, if the two can communicate. For messages that no correct host sends.
   * As on a real stream, a refused frame ends the session.
   */
  inject(from: NodeId, to: NodeId, bytes: Uint8Array): void {
    const link = this.#links.get(linkKey(from, to));
    const receiver = this.#hosts.get(to);
    if (link === undefined || receiver === undefined || !link.connected) return;
    link.underWay++;
    this.#arrive(link, { receiver, message: undefined, bytes, leavesMs: this.#clock.nowMs, session: link.session });
  }

  /** Hosts in different groups cannot communicate. A host in no group reaches all. Replaces the last partition. */
  partition(groups: readonly (readonly NodeId[])[]): void {
    this.#reachability.partition(groups);
    this.#reachabilityChanged();
  }

  /** Cuts one direction. Call it for both directions to cut a whole link. */
  cut(from: NodeId, to: NodeId): void {
    this.#reachability.cut(from, to);
    this.#reachabilityChanged();
  }

  /** Reverts a {@link cut}. */
  mend(from: NodeId, to: NodeId): void {
    this.#reachability.mend(from, to);
    this.#reachabilityChanged();
  }

  /** Takes a host off the network, or connects it again. {@link heal} does not change that. */
  plug(id: NodeId, isPluggedIn: boolean): void {
    this.#reachability.plug(id, isPluggedIn);
    this.#reachabilityChanged();
  }

  /** Ends the partition and all cuts, and removes all other obstacles. */
  heal(): void {
    this.#reachability.heal();
    this.#reachabilityChanged();
  }

  /** Whether `from` has a session to `to`. */
  isConnected(from: NodeId, to: NodeId): boolean {
    return this.#links.get(linkKey(from, to))?.connected ?? false;
  }

  /** Number of messages in flight or waiting, on all links. */
  get underWay(): number {
    let total = 0;
    for (const link of this.#links.values()) total += link.underWay;
    return total;
  }

  stats(): NetworkStats {
    return { ...this.#counts };
  }

  #setPeers(host: Incarnation, peers: readonly PeerAddress[], dialling: Dialling | undefined): void {
    const former = host.peers;
    const wantedBefore = [...former].filter((id) => this.#wantsSession(host.id, id));
    host.dialling = dialling;
    host.peers = new Set(peers.map((peer) => peer.id).filter((id) => id !== host.id));
    for (const id of former) {
      if (host.peers.has(id)) continue;
      this.#disconnect(this.#link(host.id, id));
      const reverseLink = this.#link(id, host.id);
      if (reverseLink.connected) this.#breakLater(reverseLink, this.#latency(reverseLink), 'gone');
    }
    for (const id of host.peers) {
      const link = this.#link(host.id, id);
      if (!this.#wantsSession(host.id, id)) this.#disconnect(link);
      else if (!wantedBefore.includes(id) && !link.connected) this.#attemptLater(link, 0);
    }
  }

  /**
   * Whether `from` keeps a session to `to`. With `dialling`, it does so only for the listed peers, and with `answers`
   * also for a peer that has connected to it.
   */
  #wantsSession(from: NodeId, to: NodeId): boolean {
    const { peers, dialling } = this.#hosts.get(from) ?? {};
    if (peers?.has(to) !== true) return false;
    return dialling === undefined || dialling.only.has(to) || (dialling.answers && this.isConnected(to, from));
  }

  #send(host: Incarnation, to: NodeId, message: PeerMessage): void {
    const link = this.#links.get(linkKey(host.id, to));
    if (link === undefined || !host.peers.has(to)) return;
    if (!link.connected) {
      this.#count('shed', link, message);
      return;
    }
    const bytes = this.#codec === 'wire' ? encodePeerMessage(message) : undefined;
    this.#transmit(link, message, bytes, bytes?.length ?? messageBytes(message));
  }

  #transmit(link: Link, message: PeerMessage, bytes: Uint8Array | undefined, length: number): void {
    const profile = this.#profileOf(link);
    const { nowMs } = this.#clock;
    const bytesPerMs = profile.bytesPerSecond / 1_000;
    const queuedBytes = Math.max(0, link.busyUntilMs - nowMs) * bytesPerMs;
    if (queuedBytes + length > profile.maxBytes || link.underWay >= profile.maxMessages) {
      this.#count('shed', link, message);
      return;
    }
    this.#count('sent', link, message);
    link.busyUntilMs = Math.max(nowMs, link.busyUntilMs) + length / bytesPerMs;
    const receiver = this.#hosts.get(link.to);
    const isTooLarge = length > SMALL_BYTES && this.#narrowHosts.has(link.to);
    if (receiver === undefined || isTooLarge || drawChance(profile.lossPermille, link.random)) {
      this.#count('lost', link, message);
      return;
    }
    const flight: MessageInFlight = { receiver, message, bytes, leavesMs: link.busyUntilMs, session: link.session };
    this.#scheduleArrival(link, profile, flight);
    if (!drawChance(profile.duplicatePermille, link.random)) return;
    this.#count('doubled', link, message);
    this.#scheduleArrival(link, profile, flight);
  }

  /** Schedules the arrival of a message, which may be out of order. */
  #scheduleArrival(link: Link, profile: LinkProfile, flight: MessageInFlight): void {
    let arrivalMs = flight.leavesMs + drawLatency(profile, link.random);
    link.underWay++;
    if (drawChance(profile.reorderPermille, link.random)) {
      arrivalMs += drawLatency(profile, link.random);
      this.#clock.after(arrivalMs - this.#clock.nowMs, () => this.#arrive(link, flight));
      return;
    }
    arrivalMs = Math.max(arrivalMs, link.lastArrivalMs);
    link.lastArrivalMs = arrivalMs;
    const { inOrder } = link;
    inOrder.push(flight);
    this.#clock.after(arrivalMs - this.#clock.nowMs, () => {
      const first = inOrder.shift();
      if (first !== undefined) this.#arrive(link, first);
    });
  }

  #arrive(link: Link, flight: MessageInFlight): void {
    link.underWay--;
    const { receiver, message, bytes } = flight;
    const isReceiverListening = receiver.isAttached && receiver.peers.has(link.from);
    // Messages that had not left when their session ended were lost with the sender's queue.
    const hasLeftSender = flight.session === link.session || flight.leavesMs <= link.endedAtMs;
    if (!isReceiverListening || !hasLeftSender || !this.#reachability.open(link.from, link.to)) {
      this.#count('lost', link, message);
      return;
    }
    const received = this.#read(link, message, bytes);
    if (received === undefined) {
      this.#count('refused', link, message);
      this.#breakLater(link, this.#latency(link), 'gone');
      return;
    }
    this.#count('delivered', link, received);
    receiver.handlers.onMessage(link.from, received);
  }

  /** Decodes a frame at the receiver. Undefined when the receiver must not see it. */
  #read(link: Link, message: PeerMessage | undefined, bytes: Uint8Array | undefined): PeerMessage | undefined {
    if (bytes === undefined) {
      // The world's own hosts always send correct addresses. Anything else is a defect, so throw it.
      if (message !== undefined) checkAddressing(message, link.from, link.to);
      return message;
    }
    try {
      const received = decodePeerMessage(bytes);
      checkAddressing(received, link.from, link.to);
      return received;
    } catch (error) {
      if (error instanceof WireError) return undefined;
      throw error;
    }
  }

  /** Whether messages can pass between two hosts in both directions. */
  isOpen(one: NodeId, other: NodeId): boolean {
    return this.#reachability.open(one, other) && this.#reachability.open(other, one);
  }

  /** A session needs two running hosts that are each other's peers, and an open path in both directions. */
  #canConnect(link: Link): boolean {
    const from = this.#hosts.get(link.from);
    const to = this.#hosts.get(link.to);
    if (from === undefined || to === undefined || !this.#wantsSession(from.id, to.id) || !to.peers.has(link.from))
      return false;
    return this.isOpen(link.from, link.to);
  }

  #attemptLater(link: Link, delayMs: number): void {
    const generation = ++link.generation;
    this.#clock.after(delayMs, () => {
      if (link.generation === generation) this.#attempt(link);
    });
  }

  #attempt(link: Link): void {
    const host = this.#hosts.get(link.from);
    if (link.connected || host === undefined || !this.#wantsSession(link.from, link.to)) return;
    if (!this.#canConnect(link)) {
      const pause = link.pauseMs * (0.5 + link.random.below(1_000) / 2_000);
      link.pauseMs = Math.min(link.pauseMs * 2, MAX_PAUSE_MS);
      this.#attemptLater(link, pause);
      const peer = this.isOpen(link.from, link.to) ? this.#hosts.get(link.to) : undefined;
      if (peer?.handlers.refuses?.(link.from)) host.handlers.onRefused?.(link.to);
      return;
    }
    // Connection, encryption and hello take three round trips.
    const handshakeMs = 3 * (this.#latency(link) + this.#latency(link));
    const generation = ++link.generation;
    this.#clock.after(handshakeMs, () => {
      if (link.generation !== generation) return;
      if (!this.#canConnect(link)) this.#attempt(link);
      else this.#connect(link, host);
    });
  }

  #connect(link: Link, host: Incarnation): void {
    link.connected = true;
    link.pendingBreak = undefined;
    link.pauseMs = FIRST_PAUSE_MS;
    link.generation++;
    this.#onEvent?.({ type: 'connected', from: link.from, to: link.to });
    host.handlers.onPeer(link.to, true);
    // The peer sees the connection and immediately tries its own direction.
    const reverseLink = this.#link(link.to, link.from);
    if (!reverseLink.connected) this.#attemptLater(reverseLink, 0);
  }

  #breakLater(link: Link, delayMs: number, pendingBreak: NonNullable<Link['pendingBreak']>): void {
    const generation = ++link.generation;
    link.pendingBreak = pendingBreak;
    this.#clock.after(delayMs, () => {
      if (link.generation !== generation) return;
      this.#disconnect(link);
      this.#attemptLater(link, FIRST_PAUSE_MS);
    });
  }

  #disconnect(link: Link): void {
    const wasConnected = link.connected;
    this.#reset(link);
    if (!wasConnected) return;
    this.#onEvent?.({ type: 'disconnected', from: link.from, to: link.to });
    this.#hosts.get(link.from)?.handlers.onPeer(link.to, false);
    const reverseLink = this.#link(link.to, link.from);
    // If the peer kept its own direction only to answer this session, that direction ends too.
    const wasAnswer = this.#hosts.get(link.to)?.dialling !== undefined && !this.#wantsSession(link.to, link.from);
    if (wasAnswer && reverseLink.connected) this.#breakLater(reverseLink, this.#latency(reverseLink), 'gone');
  }

  #reset(link: Link): void {
    link.generation++;
    link.pauseMs = FIRST_PAUSE_MS;
    link.pendingBreak = undefined;
    if (!link.connected) return;
    link.connected = false;
    link.session++;
    link.endedAtMs = this.#clock.nowMs;
    link.busyUntilMs = Math.min(link.busyUntilMs, link.endedAtMs);
    link.lastArrivalMs = 0;
    link.inOrder = [];
  }

  /**
   * Handles a change of the cuts: sessions over a closed path will be given up, and sessions over a reopened path
   * continue.
   */
  #reachabilityChanged(): void {
    for (const link of this.#links.values()) {
      if (!link.connected) continue;
      const open = this.#reachability.open(link.from, link.to);
      if (!open && link.pendingBreak === undefined) this.#breakLater(link, this.#drawGiveUpMs(link), 'cut');
      if (!open || link.pendingBreak !== 'cut') continue;
      link.pendingBreak = undefined;
      link.generation++;
    }
  }

  #link(from: NodeId, to: NodeId): Link {
    const name = linkKey(from, to);
    let link = this.#links.get(name);
    if (link === undefined) {
      link = newLink(from, to, this.#random.fork(`${from}>${to}`));
      this.#links.set(name, link);
    }
    return link;
  }

  #profileOf(link: Link): LinkProfile {
    let profile = link.profile ?? this.#profile;
    if (this.#shapes.size > 0)
      profile = chained(chained(profile, this.#shapes.get(link.from)), this.#shapes.get(link.to));
    if (link.slowdowns.length === 0) return profile;
    // Only the strongest slowdown counts. Their product could block an ordered link for minutes.
    return slowed(profile, Math.max(...link.slowdowns));
  }

  #latency(link: Link): number {
    return drawLatency(this.#profileOf(link), link.random);
  }

  #drawGiveUpMs(link: Link): number {
    return DEAD_MIN_MS + link.random.below(DEAD_MAX_MS - DEAD_MIN_MS);
  }

  #count(type: keyof NetworkStats, link: Link, message: PeerMessage | undefined): void {
    // Nearly all are of these two types, and a field with a fixed name is faster.
    if (type === 'sent') this.#counts.sent++;
    else if (type === 'delivered') this.#counts.delivered++;
    else this.#counts[type]++;
    if (type === 'sent' && this.#omitsSent) return;
    const { from, to } = link;
    this.#onEvent?.(message === undefined ? { type, from, to } : { type, from, to, message });
  }
}
