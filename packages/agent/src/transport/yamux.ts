/**
 * Many streams over one secured connection, by the protocol yamux. libp2p's own implementation copies each message
 * through several lists and events, answers each with a window update, and sends whole windows as one frame.
 */
import type { AbortOptions, MessageStream, StreamMuxerFactory } from '@libp2p/interface';
import { AbstractStreamMuxer } from '@libp2p/utils';
import { assert } from '@n3x/core/base/assert';
import { type Bytes, deliver, joined } from './direct-reading.ts';
import { SecureStream } from './secure-stream.ts';
import { encodeFrame, FLAG, FRAME, FrameReader, type FrameSink, type Header, YAMUX_VERSION } from './yamux-frames.ts';
import { type StreamCarrier, YamuxStream } from './yamux-stream.ts';

const PROTOCOL = '/yamux/1.0.0';
/** Maximum number of open streams of a connection, in each direction. */
const STREAMS_MAX = 1_000;
/** Maximum number of frames for a full connection. Each stream adds only a few, but a peer could ask for answers without reading them. */
const BACKLOG_FRAMES_MAX = 16_384;
/** Time in ms between two pings. TCP connections of libp2p end after two silent minutes. */
const PING_MS = 30_000;
/** Reasons in the frame `goAway`. */
const REASON = { normal: 0, protocolError: 1 };

/** The muxer for libp2p. It works only on a {@link SecureStream}. */
export function yamuxMuxer(): StreamMuxerFactory {
  return {
    protocol: PROTOCOL,
    createStreamMuxer: (connection) => {
      assert(connection instanceof SecureStream, 'noise has secured the connection');
      return new Muxer(connection);
    },
  };
}

class Muxer extends AbstractStreamMuxer<YamuxStream> implements FrameSink, StreamCarrier {
  declare readonly log: MessageStream['log'];
  roundTripMs: number | undefined;
  readonly #connection: SecureStream;
  readonly #reader = new FrameReader(this);
  readonly #byId = new Map<number, YamuxStream>();
  readonly #open = { inbound: 0, outbound: 0 };
  readonly #pings = setInterval(() => this.#ping(), PING_MS).unref();
  /** The side that has dialled uses odd ids. */
  #nextId: number;
  #pingId = 0;
  /** Undefined unless a ping waits for its answer. */
  #pingedAtMs: number | undefined;
  #backlog = 0;

  constructor(connection: SecureStream) {
    // Streams may come with the end of the handshake, before libp2p listens for them. By default, eleven end the muxer.
    super(connection, { protocol: PROTOCOL, name: 'yamux', maxEarlyStreams: STREAMS_MAX });
    this.#connection = connection;
    this.#nextId = connection.direction === 'outbound' ? 1 : 2;
    connection.receiver = (bytes) => this.#reader.push(bytes);
    connection.addEventListener('drain', () => {
      this.#backlog = 0;
    });
    this.#ping();
  }

  get isFull(): boolean {
    return this.#backlog > 0;
  }

  onData(data: Bytes): void {
    this.#reader.push(joined(data));
  }

  onCreateStream(): YamuxStream {
    if (this.#open.outbound >= STREAMS_MAX) throw new Error('this connection has too many streams');
    this.#nextId += 2;
    return this.#add(this.#nextId - 2, 'outbound');
  }

  sendFrame(type: number, flags: number, streamId: number, length: number, data?: Uint8Array): boolean {
    if (this.#connection.write(encodeFrame(type, flags, streamId, length, data))) return true;
    if (++this.#backlog === BACKLOG_FRAMES_MAX) this.#connection.abort(new Error('the peer reads nothing'));
    return false;
  }

  override async close(options?: AbortOptions): Promise<void> {
    if (this.status !== 'open') return;
    clearInterval(this.#pings);
    await super.close(options);
    this.sendFrame(FRAME.goAway, 0, 0, REASON.normal);
  }

  override abort(error: Error, reason = REASON.normal): void {
    if (this.status !== 'open') return;
    clearInterval(this.#pings);
    super.abort(error);
    this.sendFrame(FRAME.goAway, 0, 0, reason);
  }

  override onTransportClosed(): void {
    clearInterval(this.#pings);
    super.onTransportClosed();
  }

  frameBegins(header: Header): void {
    if (this.#connection.status !== 'open') return;
    const { version, type, flags, streamId, length } = header;
    if (version !== YAMUX_VERSION) this.#refuse(`a frame has version ${version}`);
    else if (streamId === 0) this.#control(header);
    else if (type !== FRAME.data && type !== FRAME.window) this.#refuse(`a frame of a stream has type ${type}`);
    else {
      if ((flags & FLAG.syn) !== 0) this.#accept(streamId);
      // Frames for a stream that this side has ended may still be on their way.
      const stream = this.#byId.get(streamId);
      if (type === FRAME.window) stream?.credited(length);
      else if (stream?.expect(length) === false) this.#refuse('a frame exceeds the window of its stream');
    }
  }

  frameData({ streamId }: Header, piece: Uint8Array): void {
    const stream = this.#byId.get(streamId);
    if (stream !== undefined) deliver(stream, piece);
  }

  frameEnds({ type, flags, streamId }: Header): void {
    if ((flags & FLAG.fin) !== 0) this.#byId.get(streamId)?.onRemoteCloseWrite();
    if ((flags & FLAG.rst) !== 0) this.#byId.get(streamId)?.onRemoteReset();
    if (type === FRAME.data) this.#byId.get(streamId)?.grant();
  }

  #control({ type, flags, length }: Header): void {
    if (type === FRAME.goAway) {
      const error = new Error('the peer has given the connection up');
      if (length === REASON.normal) this.onTransportClosed();
      else this.abort(error);
      // Otherwise libp2p would keep offering a connection that can have no streams.
      this.#connection.close().catch(() => this.#connection.abort(error));
    } else if (type !== FRAME.ping) this.#refuse(`a frame of the connection has type ${type}`);
    else if (flags === FLAG.syn) this.sendFrame(FRAME.ping, FLAG.ack, 0, length);
    else if (flags === FLAG.ack && this.#pingedAtMs !== undefined && length === this.#pingId) {
      this.roundTripMs = performance.now() - this.#pingedAtMs;
      this.#pingedAtMs = undefined;
      this.#pingId++;
    } else this.#refuse('a ping is neither a question nor an expected answer');
  }

  #accept(streamId: number): void {
    if (streamId % 2 === this.#nextId % 2) this.#refuse('the peer opens a stream with an id of this side');
    else if (this.#byId.has(streamId)) return;
    else if (this.status === 'open' && this.#open.inbound < STREAMS_MAX) {
      this.onRemoteStream(this.#add(streamId, 'inbound'));
    } else this.sendFrame(FRAME.window, FLAG.rst, streamId, 0);
  }

  #add(streamId: number, direction: MessageStream['direction']): YamuxStream {
    const stream = new YamuxStream(this, streamId, direction);
    this.#byId.set(streamId, stream);
    this.#open[direction]++;
    const remove = (): void => {
      this.#byId.delete(streamId);
      this.#open[direction]--;
    };
    stream.addEventListener('close', remove, { once: true });
    return stream;
  }

  #ping(): void {
    if (this.#connection.status !== 'open') this.onTransportClosed();
    else if (this.#pingedAtMs === undefined) {
      this.#pingedAtMs = performance.now();
      this.sendFrame(FRAME.ping, FLAG.syn, 0, this.#pingId);
    }
  }

  /** The peer has broken the protocol. */
  #refuse(problem: string): void {
    const error = new Error(problem);
    this.abort(error, REASON.protocolError);
    this.#connection.abort(error);
  }
}
