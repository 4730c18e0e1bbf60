/**
 * Opens the streams over which hosts copy volumes and snapshots. Each begins as a libp2p stream, which authenticates
 * the other host. The source of the data writes a ticket for a direct link (`direct-links.ts`) to it. The target
 * answers with one byte: whether it has opened the direct link, or the data stays on this stream.
 */
import { once } from 'node:events';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { NodeId } from '@n3x/core/raft/types';
import { abortUnanswered } from '../base/waiting.ts';
import { dialDirect, type LinkAddress, TICKET_BYTES } from './direct-links.ts';
import { errorText } from './error-text.ts';
import type { MemberStream } from './member-streams.ts';
import { StorageStreams, type StorageStreamsOptions } from './storage-streams.ts';

/** Protocol for reading the ranges of volumes and snapshots. */
export const RANGES_PROTOCOL = '/n3x/volume/2';
/** Time limit in ms for opening a direct link. After it, the copy uses the libp2p stream. */
const DIRECT_TIMEOUT_MS = 3_000;
/** Time limit in ms for the ticket, and for its answer. */
const ANSWER_TIMEOUT_MS = 30_000;
/** The target's answers: the data stays on the libp2p stream, or takes the direct link. */
const STAYS_ON_STREAM = 0;
const DIRECT = 1;
/** Maximum number of streams between two hosts. A live migration needs up to three, and one for each volume. */
const MAX_STREAMS = 128;

export interface CopyStreamsOptions extends Pick<StorageStreamsOptions, 'node' | 'transport' | 'log' | 'place'> {
  /** A member has opened a stream to this host. */
  onStream(duplex: Duplex, from: NodeId): void;
  /** Time limit in ms for a direct link. */
  readonly directMs?: number;
}

/** Opens and accepts the streams of copies, over a direct link where possible. */
export class CopyStreams {
  readonly #options: CopyStreamsOptions;
  readonly #streams: StorageStreams;

  constructor(options: CopyStreamsOptions) {
    this.#options = options;
    this.#streams = new StorageStreams({
      ...options,
      protocol: RANGES_PROTOCOL,
      maxStreams: MAX_STREAMS,
      onStream: (stream, from) => void this.#accept(stream, from),
    });
  }

  /** Starts to accept streams from members. */
  start(): Promise<void> {
    return this.#streams.start();
  }

  /** See {@link StorageStreams.prepare}. */
  prepare(): void {
    this.#streams.prepare();
  }

  stop(): Promise<void> {
    return this.#streams.stop();
  }

  /** Opens a stream to a member. Read it with `data` events, and copy their bytes. Rejects when it is unreachable. */
  async open(hostId: NodeId): Promise<Duplex> {
    const stream = await this.#streams.open(hostId);
    const ticket = await readExactly(stream, TICKET_BYTES);
    try {
      const signal = AbortSignal.timeout(this.#options.directMs ?? DIRECT_TIMEOUT_MS);
      const socket = await dialDirect(this.#directAddress(stream, hostId), ticket, signal);
      stream.write(Buffer.of(DIRECT));
      return tieTogether(socket, stream);
    } catch (error) {
      if (stream.destroyed) throw stream.errored ?? error;
      const message = `this copy is slower, because it has no connection of its own: ${errorText(error)}`;
      this.#options.log('warn', 'transport.directNotUsed', { peer: hostId, message });
      stream.write(Buffer.of(STAYS_ON_STREAM));
      return stream;
    }
  }

  /** Where the other host listens, on the network that the stream uses. */
  #directAddress({ connection, node }: MemberStream, hostId: NodeId): LinkAddress {
    const remote = hostAndPort(connection.remoteAddr.toString());
    const known = (this.#options.transport.peer(hostId)?.addresses ?? []).map(hostAndPort);
    // If the other host has dialled, its port on this connection is not its listening port.
    const place =
      connection.direction === 'outbound' ? remote : (known.find(({ host }) => host === remote.host) ?? known[0]);
    return { ...(place ?? remote), localAddress: node.dialFrom };
  }

  async #accept(stream: MemberStream, from: NodeId): Promise<void> {
    const { onStream, log } = this.#options;
    stream.on('error', () => undefined);
    const ticket = await stream.node.directLinks.issue();
    try {
      stream.write(ticket.bytes);
      const [choice] = await readExactly(stream, 1);
      const link = ticket.link.then((socket) =>
        choice === DIRECT ? tieTogether(socket.setNoDelay(), stream) : socket.destroy(),
      );
      if (choice !== DIRECT) return onStream(stream, from);
      const socket = await Promise.race([
        link,
        once(stream, 'close', { signal: AbortSignal.timeout(ANSWER_TIMEOUT_MS) }),
      ]);
      // An array is the result of `once`: the stream closed before the link arrived.
      if (!Array.isArray(socket)) onStream(socket, from);
    } catch (error) {
      log('debug', 'transport.copyNotOpened', { peer: from, problem: errorText(error) });
      stream.destroy();
      void ticket.link.then((socket) => socket.destroy());
    } finally {
      ticket.withdraw();
    }
  }
}

function hostAndPort(multiaddr: string): LinkAddress {
  const [, , host = '', , port] = multiaddr.split('/');
  return { host, port: Number(port) };
}

/** Reads exactly `length` bytes, and leaves the rest. Ends the stream when it rejects. */
async function readExactly(stream: Duplex, length: number): Promise<Buffer> {
  const closed = new AbortController();
  using _timer = abortUnanswered({ abort: (reason) => stream.destroy(reason) }, ANSWER_TIMEOUT_MS);
  stream.on('error', () => undefined).once('close', () => closed.abort());
  try {
    for (;;) {
      const bytes: unknown = stream.read(length);
      if (Buffer.isBuffer(bytes) && bytes.length === length) return bytes;
      if (bytes !== null || stream.readableEnded || stream.destroyed) break;
      await Promise.race(['readable', 'end'].map((event) => once(stream, event, { signal: closed.signal })));
    }
    throw stream.errored ?? new Error('the stream ended early');
  } catch (error) {
    stream.destroy();
    throw error;
  } finally {
    closed.abort();
  }
}

/**
 * Ties a direct link to the libp2p stream that authenticated it, so that each closes with the other, for example when
 * the peer leaves the cluster. Returns the link.
 */
function tieTogether(socket: Socket, stream: Duplex): Socket {
  const cut = (): void => void socket.destroy(stream.errored ?? undefined);
  socket.on('error', () => undefined).once('close', () => stream.destroy());
  if (stream.destroyed || socket.destroyed) cut();
  stream.once('close', cut).once('end', cut).resume();
  return socket;
}
