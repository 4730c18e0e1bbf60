/**
 * Byte streams between members, with one protocol for each purpose: tunnels to a peer's API server, which `node:http`
 * uses like sockets on both sides, and copies of volumes. Only members may open them, and the peer id proves which host
 * did.
 */
import type { Connection, Stream } from '@libp2p/interface';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import type { NodeId } from '@n3x/core/raft/types';
import { abortUnanswered } from '../base/waiting.ts';
import { asError, errorText } from './error-text.ts';
import type { Libp2pTransport } from './libp2p-transport.ts';
import type { Log, PeerNode } from './node.ts';
import { StreamDuplex } from './stream-duplex.ts';

/** Protocol for tunnels to the API server. */
export const TUNNEL_PROTOCOL = '/n3x/api/1';
/** Protocol for reading the sources and builds of VMs. */
export const STORE_PROTOCOL = '/n3x/store/1';
/** Protocol for giving the usage history of a VM to its new host. */
export const HISTORY_PROTOCOL = '/n3x/history/1';

/** A stream between members, with the connection and the node that carry it. */
export class MemberStream extends StreamDuplex {
  readonly connection: Connection;
  readonly node: PeerNode;

  constructor(stream: Stream, connection: Connection, node: PeerNode) {
    super(stream);
    this.connection = connection;
    this.node = node;
  }
}

/** Options for the streams of one protocol. */
export interface MemberStreamsOptions {
  readonly protocol: string;
  /** Maximum number of its streams on one connection, in each direction. */
  readonly maxStreams: number;
  readonly node: PeerNode;
  /** Looks up members by peer id and by host id. */
  readonly transport: Pick<Libp2pTransport, 'memberOf' | 'peer'>;
  readonly log: Log;
  /** A member has opened a stream to this host. */
  onStream(duplex: MemberStream, from: NodeId): void;
}

/** Time limit in ms for opening a stream. */
const OPEN_MS = 5_000;

/** Opens and accepts the streams of one protocol between members. */
export class MemberStreams {
  readonly #options: MemberStreamsOptions;

  constructor(options: MemberStreamsOptions) {
    this.#options = options;
  }

  /** Starts to accept streams from members. */
  async start(): Promise<void> {
    const { node, protocol, maxStreams } = this.#options;
    await node.serve(protocol, (stream, connection) => this.#accept(stream, connection), {
      maxInboundStreams: maxStreams,
      maxOutboundStreams: maxStreams,
    });
  }

  async stop(): Promise<void> {
    await this.#options.node.unserve(this.#options.protocol);
  }

  /** Opens a stream to a member. Throws {@link N3xError} `N3X_UNREACHABLE`, also for an unknown host. */
  async open(hostId: NodeId, timeoutMs = OPEN_MS): Promise<MemberStream> {
    const { node, transport, protocol, maxStreams } = this.#options;
    const peer = transport.peer(hostId);
    if (peer === undefined)
      throw new N3xError(ERROR_CODES.unreachable, `host ${hostId} is unknown, or must join again`);
    const control = new AbortController();
    using _timer = abortUnanswered(control, timeoutMs);
    try {
      const connection = await node.connect(peer.peerId, peer.addresses, control.signal);
      const stream = await connection
        .newStream(protocol, { signal: control.signal, maxOutboundStreams: maxStreams })
        .catch((error: unknown) => {
          // Close a silent connection that has no streams. Nothing pings it, and the next attempt would use it again.
          if (control.signal.aborted && connection.streams.length === 0) connection.abort(asError(error));
          throw error;
        });
      return new MemberStream(stream, connection, node);
    } catch (cause) {
      const message = `cannot reach host ${hostId}: ${errorText(cause)}`;
      throw new N3xError(ERROR_CODES.unreachable, message);
    }
  }

  #accept(stream: Stream, connection: Connection): void {
    const { transport, protocol, node, log } = this.#options;
    const peerId = connection.remotePeer.toString();
    const member = transport.memberOf(peerId);
    if (member === undefined) {
      log('warn', 'transport.streamRefused', { peerId, reason: 'unknownMember', protocol });
      stream.abort(new Error('only members may open this protocol'));
      return;
    }
    this.#options.onStream(new MemberStream(stream, connection, node), member.id);
  }
}
