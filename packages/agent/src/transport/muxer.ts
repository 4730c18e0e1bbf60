/** libp2p's yamux, with the limits of n3x. */
import { yamux } from '@chainsafe/libp2p-yamux';
import type { MessageStream, StreamMuxerFactory } from '@libp2p/interface';

/** Maximum amount of unread data in transit on a stream, in bytes. */
const WINDOW_BYTES_MAX = 1024 * 1024;
/** Streams may arrive with the end of the handshake, before libp2p listens for them. By default, eleven close the muxer. */
const EARLY_STREAMS_MAX = 1_000;
/** Limits of the frames that wait for a full connection. A peer could ask for answers without reading them. */
const BACKLOG_FRAMES_MAX = 16_384;
const BACKLOG_BYTES_MAX = 64 * 1024 * 1024;

export function yamuxMuxer(): StreamMuxerFactory {
  const library = yamux({
    maxEarlyStreams: EARLY_STREAMS_MAX,
    streamOptions: { maxStreamWindowSize: WINDOW_BYTES_MAX },
  })();
  return {
    protocol: library.protocol,
    createStreamMuxer: (connection) => library.createStreamMuxer(guarded(connection)),
  };
}

function guarded(connection: MessageStream): MessageStream {
  const send = connection.send.bind(connection);
  let backlog = 0;
  connection.maxWriteBufferLength = BACKLOG_BYTES_MAX;
  connection.send = (frame) => {
    // yamux sends a stream's first frame from a microtask. On a closed connection, that would throw and end the process.
    if (connection.status !== 'open') return false;
    backlog = connection.writableNeedsDrain ? backlog + 1 : 0;
    if (backlog < BACKLOG_FRAMES_MAX) return send(frame);
    connection.abort(new Error('the peer reads nothing'));
    return false;
  };
  return connection;
}
