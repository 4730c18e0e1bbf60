/**
 * Streams for copies of volumes, over the storage network where both hosts have one.
 *
 * A second libp2p node listens on the storage address. It has the host's identity and serves only copies, so nothing
 * else can use its connections. Before each copy, the target asks the source for that address over the cluster network
 * (the "usual" connection). So the cluster's state needs no storage addresses, and none is ever out of date.
 */
import { isIPv6 } from 'node:net';
import type { Connection, Stream } from '@libp2p/interface';
import type { PeerAddress } from '@n3x/core/ports/transport';
import type { NodeId } from '@n3x/core/raft/types';
import { z } from 'zod';
import { abortUnanswered } from '../base/waiting.ts';
import { asError, errorText } from './error-text.ts';
import { ask, jsonExchange } from './json-exchange.ts';
import { MemberStream, MemberStreams, type MemberStreamsOptions } from './member-streams.ts';
import type { PeerNode } from './node.ts';

/** Protocol on the usual connection: a member answers with its storage address. */
export const STORAGE_ADDRESS_PROTOCOL = '/n3x/storage-address/1';
/** Protocol on the storage network: a member answers with enough bytes to fill its largest packets. */
const PROBE_PROTOCOL = '/n3x/storage-probe/1';
/** More than three jumbo frames. A switch with a smaller MTU lets a connection open, and then drops its data. */
const PROBE_BYTES = 32 * 1024;
const MAX_BYTES = 2 * PROBE_BYTES;
/** Time limit in ms for finding and trying the storage network. */
const OPEN_MS = 10_000;

const endpointSchema = z.object({ ip: z.union([z.ipv4(), z.ipv6()]), port: z.int().min(1).max(65_535) });
const answerSchema = z.union([z.null(), endpointSchema, z.object({ problem: z.string().max(1024) })]);

/** An IP address and a TCP port on the storage network. */
export type StorageEndpoint = z.infer<typeof endpointSchema>;

/** Options for the streams of copies. */
export interface StorageStreamsOptions extends MemberStreamsOptions {
  /**
   * Returns this host's current IP and port on the storage network, and throws while it has none. Null without a
   * storage network.
   */
  readonly place: (() => StorageEndpoint) | null;
  /** Time limit in ms after which a copy falls back to the cluster network. */
  readonly openMs?: number;
}

interface Listening {
  readonly node: PeerNode;
  readonly place: StorageEndpoint;
}

/** Opens and accepts the streams of one protocol, and prefers the storage network. */
export class StorageStreams {
  readonly #options: StorageStreamsOptions;
  /** The same streams over the cluster network, as the fallback. */
  readonly #clusterStreams: MemberStreams;
  /**
   * Number of copies on each connection that this host has opened. Copies can share one, because libp2p merges dials
   * that overlap.
   */
  readonly #copyCounts = new Map<Connection, number>();
  #listening: Listening | undefined;
  #starting: Promise<Listening> | undefined;
  #stopped = false;

  constructor(options: StorageStreamsOptions) {
    this.#options = options;
    this.#clusterStreams = new MemberStreams(options);
  }

  /** Starts to accept streams from members. */
  async start(): Promise<void> {
    await this.#clusterStreams.start();
    await this.#serve(this.#options.node, STORAGE_ADDRESS_PROTOCOL, () => this.#ownAnswer());
  }

  /** Begins to listen on the storage address, so that the log shows a mistake early. Each copy tries it again. */
  prepare(): void {
    void this.#ownAnswer();
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#options.node.unserve(STORAGE_ADDRESS_PROTOCOL);
    await this.#clusterStreams.stop();
    await Promise.allSettled([this.#starting]);
    await this.#listening?.node.stop();
  }

  /**
   * Opens a stream to a member, and logs which network it uses. Throws `N3X_UNREACHABLE` when the fallback to the
   * cluster network fails too.
   */
  async open(hostId: NodeId): Promise<MemberStream> {
    const peer = this.#options.transport.peer(hostId);
    // The outcome is a stream, a text if the hosts share no storage network, or an error if that network fails.
    const outcome = peer === undefined ? 'the other host is unknown' : await this.#overStorage(peer).catch(asError);
    if (typeof outcome !== 'string' && !(outcome instanceof Error)) return outcome;
    const duplex = await this.#clusterStreams.open(hostId);
    const [level, why] =
      typeof outcome === 'string' ? (['info', outcome] as const) : (['warn', errorText(outcome)] as const);
    const message = `this copy uses the cluster network: ${why}`;
    this.#options.log(level, 'transport.storageNotUsed', { peer: hostId, message });
    return duplex;
  }

  /**
   * Opens a stream over the storage network, or returns the reason why the two hosts do not share one. Rejects when
   * that network fails.
   */
  async #overStorage(peer: PeerAddress): Promise<MemberStream | string> {
    const { node, place, log, openMs = OPEN_MS } = this.#options;
    if (place === null) return 'this host has no network.storage';
    const own = await this.#listen(place);
    // A connection keeps listening to its dial signal, so the timer must not outlive the opening.
    const control = new AbortController();
    using _timer = abortUnanswered(control, openMs);
    const { signal } = control;
    const clusterConnection = await node.connect(peer.peerId, peer.addresses, signal);
    const answer = await ask(clusterConnection, STORAGE_ADDRESS_PROTOCOL, {}, MAX_BYTES, signal);
    const theirs = answerSchema.safeParse(answer).data;
    if (theirs === undefined) throw new Error('the other host names an invalid storage address');
    if (theirs === null) return 'the other host has no network.storage';
    if ('problem' in theirs) throw new Error(`the other host says: ${theirs.problem}`);
    if (isIPv6(theirs.ip) !== isIPv6(own.place.ip)) {
      throw new Error(`${own.place.ip} cannot reach ${theirs.ip}: use the same IP version on all hosts`);
    }
    const duplex = await this.#dial(own.node, peer, theirs, signal);
    // The data of a copy flows from the peer to this host.
    log('info', 'transport.storageUsed', { peer: peer.id, from: theirs.ip, to: own.place.ip });
    return duplex;
  }

  /**
   * Connects to the peer's storage address, checks the MTU and opens a stream. The connection closes with its last
   * stream, because nothing would notice if an idle connection died.
   */
  async #dial(
    node: PeerNode,
    peer: PeerAddress,
    endpoint: StorageEndpoint,
    signal: AbortSignal,
  ): Promise<MemberStream> {
    const { protocol, maxStreams } = this.#options;
    const failure = (what: string) => (error: unknown) => {
      throw new Error(
        `${endpoint.ip} port ${endpoint.port} ${what}: ${errorText(signal.aborted ? signal.reason : error)}`,
      );
    };
    const address = `${multiaddrOf(endpoint)}/p2p/${peer.peerId}`;
    const connection = await node.connectToAnyone(address, signal).catch(failure('cannot be reached'));
    this.#copyCounts.set(connection, (this.#copyCounts.get(connection) ?? 0) + 1);
    try {
      await ask(connection, PROBE_PROTOCOL, {}, MAX_BYTES, signal).catch(
        failure('answers, but not with large packets (check the MTU)'),
      );
      const stream = await connection.newStream(protocol, { signal, maxOutboundStreams: maxStreams });
      return new MemberStream(stream, connection, node).once('close', () => this.#release(connection));
    } catch (error) {
      this.#release(connection);
      throw error;
    }
  }

  #release(connection: Connection): void {
    const left = (this.#copyCounts.get(connection) ?? 1) - 1;
    if (left > 0) {
      this.#copyCounts.set(connection, left);
      return;
    }
    this.#copyCounts.delete(connection);
    connection.close().catch((error: unknown) => connection.abort(asError(error)));
  }

  /**
   * Starts listening if necessary, and returns what this host tells peers: its storage address, a problem, or null
   * without a storage network.
   */
  async #ownAnswer(): Promise<z.infer<typeof answerSchema>> {
    const { place, log } = this.#options;
    try {
      return place === null ? null : (await this.#listen(place)).place;
    } catch (error) {
      const problem = errorText(error);
      log('warn', 'transport.storageNotReady', { message: problem });
      return { problem };
    }
  }

  /**
   * Returns the node that listens on the current storage address, starting or replacing it as needed. An address may
   * appear late, and DHCP may change it.
   */
  async #listen(findEndpoint: () => StorageEndpoint): Promise<Listening> {
    if (this.#stopped) throw new Error('n3xd is stopping');
    const endpoint = findEndpoint();
    if (this.#listening?.place.ip === endpoint.ip) return this.#listening;
    this.#starting ??= this.#restartOn(endpoint).finally(() => {
      this.#starting = undefined;
    });
    return await this.#starting;
  }

  async #restartOn(endpoint: StorageEndpoint): Promise<Listening> {
    const former = this.#listening;
    this.#listening = undefined;
    await former?.node.stop();
    const keys = { address: 'network.storage', port: 'network.storage_port' };
    const node = await this.#options.node.sibling({ listen: [multiaddrOf(endpoint)], dialFrom: endpoint.ip, keys });
    await new MemberStreams({ ...this.#options, node }).start();
    await this.#serve(node, PROBE_PROTOCOL, async () => ' '.repeat(PROBE_BYTES));
    this.#options.log('info', 'transport.storageReady', { ...endpoint });
    this.#listening = { node, place: endpoint };
    return this.#listening;
  }

  /** Gives members one answer on each stream of `protocol`. */
  async #serve(node: PeerNode, protocol: string, answer: () => Promise<unknown>): Promise<void> {
    const { transport, log, maxStreams, openMs = OPEN_MS } = this.#options;
    const acceptStream = (stream: Stream, connection: Connection): void => {
      const peerId = connection.remotePeer.toString();
      if (transport.memberOf(peerId) === undefined) {
        stream.abort(new Error('only members may open this protocol'));
        return;
      }
      const exchange = jsonExchange(stream, MAX_BYTES);
      const timer = setTimeout(() => exchange.abort(new Error('no message in time')), openMs);
      exchange
        .receive()
        .then(async () => {
          exchange.send(await answer());
          await exchange.close();
        })
        .catch((error: unknown) => log('debug', 'transport.storageNotTold', { peerId, problem: errorText(error) }))
        .finally(() => clearTimeout(timer));
    };
    await node.serve(protocol, acceptStream, { maxInboundStreams: maxStreams, maxOutboundStreams: maxStreams });
  }
}

function multiaddrOf({ ip, port }: StorageEndpoint): string {
  return `/ip${isIPv6(ip) ? 6 : 4}/${ip}/tcp/${port}`;
}
