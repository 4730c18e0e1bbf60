/**
 * Tells members about a host's new key, outside the log. The log alone cannot do that: a host needs working connections
 * to commit its new key, and a host that was away needs them to read the log. So two hosts that do not recognise each
 * other exchange their former keys, with proof that the new key succeeds them.
 */
import type { Connection, Stream } from '@libp2p/interface';
import type { PeerAddress } from '@n3x/core/ports/transport';
import type { NodeId } from '@n3x/core/raft/types';
import { RateLimit } from '../base/rate-limit.ts';
import { dialAll } from './approaches.ts';
import { asError, errorText } from './error-text.ts';
import { jsonExchange } from './json-exchange.ts';
import type { Log, PeerNode } from './node.ts';
import { formerKeysSchema, provenFormerKeys } from './succession.ts';

const KEYS_PROTOCOL = '/n3x/keys/1';
const MAX_BYTES = 16 * 1024;
/** Time limit in ms for a connection, and for an exchange. */
const EXCHANGE_MS = 5_000;
/** Proofs per second that are checked for one peer. Non-members can send them too. */
const PROOFS_PER_SECOND = 4;

/** The new keys that one member knows. */
export class KeyNews {
  readonly #node: PeerNode;
  readonly #log: Log;
  readonly #onNewKey: (peers: readonly PeerAddress[]) => void;
  /** By host id: the new key that the member has proven, and the keys that it replaces. */
  readonly #newKeys = new Map<NodeId, { readonly peerId: string; readonly former: readonly string[] }>();
  readonly #asking = new Set<NodeId>();
  readonly #proofLimit = new RateLimit(PROOFS_PER_SECOND, 1_000);
  /** The members, with the keys that the log has for them. */
  #peersInLog: readonly PeerAddress[] = [];

  /** `onNews` gets all peers when one of them has proven a new key. */
  constructor(node: PeerNode, log: Log, onNews: (peers: readonly PeerAddress[]) => void) {
    this.#node = node;
    this.#log = log;
    this.#onNewKey = onNews;
  }

  async start(): Promise<void> {
    const limits = { maxInboundStreams: 4, maxOutboundStreams: 4 };
    await this.#node.serve(KEYS_PROTOCOL, (stream, connection) => void this.#exchange(connection, stream), limits);
  }

  async stop(): Promise<void> {
    this.#peersInLog = [];
    await this.#node.unserve(KEYS_PROTOCOL);
  }

  /**
   * Returns the peers from the log with their latest known keys. A learnt key is used only while the log still has a
   * key that it replaces.
   */
  latest(stated: readonly PeerAddress[]): PeerAddress[] {
    this.#peersInLog = stated;
    for (const [id, { former }] of this.#newKeys) {
      if (!stated.some((peer) => peer.id === id && former.includes(peer.peerId))) this.#newKeys.delete(id);
    }
    return stated.map((peer) => ({ ...peer, peerId: this.#newKeys.get(peer.id)?.peerId ?? peer.peerId }));
  }

  /** Exchanges former keys with the host at a peer's addresses. Never rejects. */
  async ask({ id, peerId, addresses }: PeerAddress): Promise<void> {
    if (this.#asking.has(id)) return;
    this.#asking.add(id);
    const [openConnection] = this.#node.connections(peerId);
    const attempts =
      openConnection === undefined ? dialAll(this.#node, addresses, EXCHANGE_MS) : [{ connection: openConnection }];
    for await (const { connection } of attempts) {
      if (connection === null) continue;
      await this.#exchange(connection);
      if (this.#newKeys.get(id)?.peerId === connection.remotePeer.toString()) break;
    }
    this.#asking.delete(id);
  }

  /**
   * Exchanges former keys over one connection. The host that was asked sends last, so that it has accepted the asker's
   * new key by then.
   */
  async #exchange(connection: Connection, inbound?: Stream): Promise<void> {
    const peerId = connection.remotePeer.toString();
    const signal = AbortSignal.timeout(EXCHANGE_MS);
    let stream = inbound;
    try {
      stream ??= await connection.newStream([KEYS_PROTOCOL], { signal });
      const exchange = jsonExchange(stream, MAX_BYTES);
      signal.addEventListener('abort', () => exchange.abort(new Error('no message in time')), { once: true });
      if (inbound === undefined) exchange.send(this.#node.formerKeys);
      await this.#learnNewKey(peerId, await exchange.receive());
      if (inbound !== undefined) exchange.send(this.#node.formerKeys);
      await exchange.close();
    } catch (error) {
      stream?.abort(asError(error));
      this.#log('debug', 'transport.keysNotTold', { peerId, problem: errorText(error) });
    }
  }

  /**
   * Verifies the former keys that a peer claims. If a member is known by one of them, it records `peerId` as that
   * member's new key.
   */
  async #learnNewKey(peerId: string, message: unknown): Promise<void> {
    const claimed = formerKeysSchema.parse(message);
    const ownerOf = (keys: readonly string[]) => this.#peersInLog.find((peer) => keys.includes(peer.peerId));
    // Verifying is expensive, so first check that the claim concerns a member and is within the rate limit.
    if (ownerOf(claimed.map((key) => key.peerId)) === undefined || !this.#proofLimit.take(peerId, performance.now()))
      return;
    const former = await provenFormerKeys(peerId, claimed);
    const peer = ownerOf(former);
    if (peer === undefined || this.#node.isMember(peerId)) return;
    this.#newKeys.set(peer.id, { peerId, former });
    this.#log('info', 'transport.keyChanged', { peer: peer.id, from: peer.peerId, to: peerId });
    this.#onNewKey(this.latest(this.#peersInLog));
  }
}
