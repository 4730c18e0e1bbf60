/**
 * Configures yamux, which multiplexes libp2p's streams over one connection, with limits against slow or hostile peers.
 */
import { yamux } from '@chainsafe/libp2p-yamux';
import type { MessageStream, StreamMuxer, StreamMuxerFactory } from '@libp2p/interface';
import { asError } from './error-text.ts';

/** Maximum amount of unread data in transit on a stream, in bytes. */
const WINDOW_BYTES_MAX = 1024 * 1024;
/**
 * Maximum number of streams that arrive with the end of the handshake, before libp2p listens for them. With yamux's
 * default, the eleventh would close the muxer.
 */
const EARLY_STREAMS_MAX = 1_000;
/**
 * Limits on the frames queued for a congested connection. Without them, a peer could request answers and never read
 * them.
 */
const BACKLOG_FRAMES_MAX = 16_384;
const BACKLOG_BYTES_MAX = 64 * 1024 * 1024;
/** A frame's header (https://github.com/hashicorp/yamux/blob/master/spec.md#framing). Only data frames have a body. */
const HEADER = { bytes: 12, typeAt: 1, lengthAt: 8, dataType: 0 };

export function yamuxMuxer(): StreamMuxerFactory {
  const library = yamux({
    maxEarlyStreams: EARLY_STREAMS_MAX,
    streamOptions: { maxStreamWindowSize: WINDOW_BYTES_MAX },
  })();
  const createStreamMuxer = (connection: MessageStream): StreamMuxer => {
    guardSending(connection);
    refuseLargeFrames(connection);
    const muxer = library.createStreamMuxer(connection);
    // When a full connection has room again, streams write in the order of this list, and the first may fill it. Rotate
    // the list, so that they take turns.
    connection.addEventListener('drain', () => muxer.streams.push(...muxer.streams.splice(0, 1)));
    // Close the connection after the peer's `goAway` frame. Otherwise libp2p would keep offering it, though it can have
    // no streams.
    connection.addEventListener('message', () => {
      if (muxer.status === 'closed') connection.close().catch((error: unknown) => connection.abort(asError(error)));
    });
    return muxer;
  };
  return { protocol: library.protocol, createStreamMuxer };
}

/** Limits what waits to be sent, and makes sending on a closed connection harmless. */
function guardSending(connection: MessageStream): void {
  const send = connection.send.bind(connection);
  let backlog = 0;
  connection.maxWriteBufferLength = BACKLOG_BYTES_MAX;
  connection.send = (frame) => {
    backlog = connection.writableNeedsDrain ? backlog + 1 : 0;
    if (backlog === BACKLOG_FRAMES_MAX) connection.abort(new Error('the peer reads nothing'));
    try {
      return send(frame);
    } catch {
      // The connection is closing, and its streams learn that from its end. yamux also sends from microtasks, where
      // an exception would end the process.
      return false;
    }
  };
}

/** Ends the connection when a frame announces more than a window. yamux would first buffer all of it, up to 4 GiB. */
function refuseLargeFrames(connection: MessageStream): void {
  const header = Buffer.alloc(HEADER.bytes);
  let headerBytes = 0;
  let bodyBytesLeft = 0;
  connection.addEventListener('message', ({ data }) => {
    // Go from header to header, skipping the bodies. Both may span several chunks of data.
    let offset = bodyBytesLeft;
    while (offset < data.byteLength) {
      const part = data.subarray(offset, Math.min(data.byteLength, offset + HEADER.bytes - headerBytes));
      header.set(part, headerBytes);
      offset += part.length;
      headerBytes = (headerBytes + part.length) % HEADER.bytes;
      if (headerBytes > 0 || header[HEADER.typeAt] !== HEADER.dataType) continue;
      const length = header.readUInt32BE(HEADER.lengthAt);
      if (length > WINDOW_BYTES_MAX) return connection.abort(new Error('a frame exceeds the window of its stream'));
      offset += length;
    }
    bodyBytesLeft = offset - data.byteLength;
  });
}
