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
const HEADER = { bytes: 12, typeAt: 1, flagsAt: 2, streamAt: 4, lengthAt: 8, dataType: 0, windowUpdateType: 1 };
/**
 * Window updates are held back until they add up to `bytes`, a sixteenth of the smallest window, and for at most so many
 * streams.
 */
const HELD_UPDATES = { bytes: 16 * 1024, streams: 64 };

export function yamuxMuxer(): StreamMuxerFactory {
  const library = yamux({
    maxEarlyStreams: EARLY_STREAMS_MAX,
    streamOptions: { maxStreamWindowSize: WINDOW_BYTES_MAX },
  })();
  const createStreamMuxer = (connection: MessageStream): StreamMuxer => {
    guardSending(connection);
    joinWindowUpdates(connection);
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

/**
 * Joins the small window updates of each stream. yamux answers every frame of data with one, so each heartbeat would cost
 * both hosts twice the packets and wake-ups. The sender keeps nearly its whole window, so it never waits for a held update.
 */
function joinWindowUpdates(connection: MessageStream): void {
  const send = connection.send.bind(connection);
  /** The latest held frame of each stream. Its length is the sum of all. */
  const held = new Map<number, Buffer>();
  connection.send = (frame) => {
    if (!(frame instanceof Uint8Array) || frame[HEADER.typeAt] !== HEADER.windowUpdateType) return send(frame);
    const update = Buffer.from(frame);
    // Flags open and close the stream.
    if (update.length !== HEADER.bytes || update.readUInt16BE(HEADER.flagsAt) !== 0) return send(frame);
    const stream = update.readUInt32BE(HEADER.streamAt);
    const bytes = update.readUInt32BE(HEADER.lengthAt) + (held.get(stream)?.readUInt32BE(HEADER.lengthAt) ?? 0);
    update.writeUInt32BE(bytes, HEADER.lengthAt);
    held.delete(stream);
    if (bytes >= HELD_UPDATES.bytes) return send(update);
    held.set(stream, update);
    // The oldest probably belongs to a stream that has ended. The peer ignores it then.
    const [oldest] = held.size > HELD_UPDATES.streams ? held : [];
    if (oldest === undefined) return !connection.writableNeedsDrain;
    held.delete(oldest[0]);
    return send(oldest[1]);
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
