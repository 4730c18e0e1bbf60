/**
 * yamux sends the first frame of a stream from a separate microtask. If the connection has ended meanwhile, that throws
 * where nobody can catch it, and ends the process.
 */
import type { StreamMuxer, StreamMuxerFactory } from '@libp2p/interface';

/** The part of yamux that this uses. */
interface Opener {
  onCreateStream(options: unknown): { sendWindowUpdate(): void };
}

function isOpener(muxer: StreamMuxer): muxer is StreamMuxer & Opener {
  return 'onCreateStream' in muxer;
}

/** Creates muxers that drop this frame once they are closed. */
export function safeOpening(make: () => StreamMuxerFactory): () => StreamMuxerFactory {
  return () => {
    const factory = make();
    const create = factory.createStreamMuxer.bind(factory);
    factory.createStreamMuxer = (connection) => guarded(create(connection));
    return factory;
  };
}

function guarded(muxer: StreamMuxer): StreamMuxer {
  if (!isOpener(muxer)) return muxer;
  const open = muxer.onCreateStream.bind(muxer);
  muxer.onCreateStream = (options) => {
    const stream = open(options);
    const update = stream.sendWindowUpdate.bind(stream);
    stream.sendWindowUpdate = () => {
      if (muxer.status !== 'closed') update();
    };
    return stream;
  };
  return muxer;
}
