/**
 * Lets members find each other again on a local network when they no longer know the others' addresses. A host that
 * misses a peer announces its own address to the whole network, and the peer connects. Only hosts of the same cluster
 * can read the messages (`lan-message.ts`). A message only says where to look. As with any address, the peer's key
 * decides about trust.
 */
import { backoffDelay } from '@n3x/core/base/backoff';
import type { JoinAddress, JoinToken } from '@n3x/core/join/token';
import { hashTokenSecret } from './join-server.ts';
import { clusterKey, type LanKey, openLanMessage, sealLanMessage, tokenKey } from './lan-message.ts';
import { LanEar, type LanExit, sendToLan } from './lan-sockets.ts';
import type { Log } from './node.ts';

/** Time in ms between two checks for a missing peer. */
const POLL_MS = 5_000;
/** Maximum number of checks between two announcements. While a host stays missing, there is one per minute. */
const MAX_POLLS = 12;
/** Time in ms for which a joining host waits for answers, and number of its requests. */
const ANSWERS_MS = 1_000;
const MAX_REQUESTS = 3;

/** The parts of a member that discovery needs. */
export interface LanDiscoveryOptions {
  readonly clusterId: string;
  readonly peerId: string;
  readonly log: Log;
  /** Current interfaces to other machines. */
  exits(): readonly LanExit[];
  /** Whether any member is disconnected. */
  isMissing(): boolean;
  /** The stored hash of a join token's secret. */
  tokenHash(tokenId: string): string | undefined;
  /** Called when a host of the cluster has announced its addresses. */
  onAnnouncement(peerId: string, addresses: readonly string[]): void;
  readonly pollMs?: number;
}

/** The discovery of one member. */
export class LanDiscovery {
  readonly #options: LanDiscoveryOptions;
  readonly #key: LanKey;
  readonly #listener: LanEar;
  readonly #timer: NodeJS.Timeout;
  #addresses: readonly string[] = [];
  /** Number of checks since the last announcement. */
  #polls = 0;
  /** Number of announcements so far while a member is missing. It drives the back-off. */
  #announcements = 0;

  constructor(options: LanDiscoveryOptions) {
    this.#options = options;
    this.#key = clusterKey(options.clusterId);
    this.#listener = new LanEar(
      (packet, reply) => this.#receive(packet, reply),
      (problem) => options.log('warn', 'discovery.failed', { problem: problem.message }),
    );
    this.#timer = setInterval(() => this.#announceIfDue(), options.pollMs ?? POLL_MS).unref();
  }

  /** Sets the current addresses of this host. Its interfaces may also have changed. */
  moved(addresses: readonly string[]): void {
    this.#addresses = addresses;
    this.#polls = 0;
    this.#announcements = 0;
    this.#listener.hear(this.#options.exits());
    if (this.#options.isMissing()) this.#announce();
  }

  stop(): void {
    clearInterval(this.#timer);
    this.#listener.close();
  }

  /** Announces this host, with back-off, while a member is missing. */
  #announceIfDue(): void {
    if (!this.#options.isMissing()) {
      this.#polls = 0;
      this.#announcements = 0;
      return;
    }
    this.#polls += 1;
    if (this.#polls < backoffDelay(this.#announcements + 1, [1, MAX_POLLS])) return;
    this.#polls = 0;
    this.#announcements += 1;
    this.#announce();
  }

  #announce(): void {
    if (this.#addresses.length > 0) void sendToLan(this.#options.exits(), this.#seal('here', this.#key));
  }

  #seal(kind: 'here' | 'answer', key: LanKey): Buffer {
    return sealLanMessage(kind, key, { peerId: this.#options.peerId, addresses: this.#addresses });
  }

  /**
   * Handles a packet: passes on another member's announcement (`here`), or answers a host that has a join token
   * (`who`).
   */
  #receive(packet: Buffer, reply: (packet: Buffer) => void): void {
    const { tokenHash, onAnnouncement: onPlace, peerId } = this.#options;
    const message = openLanMessage(packet, (name) => {
      if (name === this.#key.name) return this.#key;
      const hash = tokenHash(name);
      return hash === undefined ? undefined : tokenKey(name, hash);
    });
    if (message === null) return;
    const { kind, key, place } = message;
    if (kind === 'here' && key === this.#key && place.peerId !== peerId) onPlace(place.peerId, place.addresses);
    if (kind === 'who' && key !== this.#key) reply(this.#seal('answer', key));
  }
}

/** Asks on the local network for the members in a join token. They answer only hosts that have the token. */
export async function findMembers(token: JoinToken, peerId: string, exits: readonly LanExit[]): Promise<JoinAddress[]> {
  const key = tokenKey(token.id, hashTokenSecret(token.secret));
  const members = new Set(token.addresses.map((member) => member.peerId));
  const found = new Map<string, JoinAddress>();
  for (let asked = 0; asked < MAX_REQUESTS && found.size === 0; asked++) {
    await sendToLan(exits, sealLanMessage('who', key, { peerId, addresses: [] }), ANSWERS_MS, (packet) => {
      const answer = openLanMessage(packet, (name) => (name === key.name ? key : undefined));
      if (answer?.kind !== 'answer' || !members.has(answer.place.peerId)) return;
      const { peerId, addresses } = answer.place;
      for (const address of addresses) found.set(address, { address, peerId });
    });
  }
  return [...found.values()];
}
