/** One JSON message in each direction over a stream, bounded in size and time. */

import { addAbortListener } from 'node:events';
import type { Connection, Stream } from '@libp2p/interface';
import { FRAME_HEADER_BYTES } from '@n3x/core/wire/frame';
import { WireError } from '@n3x/core/wire/wire-error';
import { asError } from './error-text.ts';
import { FrameStream } from './frame-stream.ts';

/** One side of an exchange. */
export interface JsonExchange {
  /** Sends `value`. It must not exceed the limit. */
  send(value: unknown): void;
  /**
   * The peer's message. Rejects with a {@link WireError} when it is not JSON or exceeds the limit, and with another
   * error when the stream ends first.
   */
  receive(): Promise<unknown>;
  /** Ends the stream after all data has been sent. */
  close(): Promise<void>;
  /** Ends the stream immediately. */
  abort(reason: Error): void;
}

/** Time limit in ms for sending the last bytes. */
const CLOSE_MS = 2_000;

/** Starts reading from `stream` immediately. `maxBytes` limits the message in each direction. */
export function jsonExchange(stream: Stream, maxBytes: number): JsonExchange {
  const message = Promise.withResolvers<unknown>();
  // Keep an early failure until somebody asks for the message.
  message.promise.catch(() => undefined);
  const frames = new FrameStream(stream, maxBytes, {
    onPayload: (payload) => message.resolve(parse(payload)),
    onDrain: () => undefined,
    onEnd: (problem) => message.reject(problem ?? new Error('the peer ended the stream without an answer')),
  });
  return {
    send(value) {
      const payload = new TextEncoder().encode(JSON.stringify(value));
      if (payload.length > maxBytes)
        throw new WireError('oversizedFrame', `${payload.length + FRAME_HEADER_BYTES} bytes`);
      frames.send([payload]);
    },
    receive: () => message.promise,
    close: () => frames.close(CLOSE_MS),
    abort: (reason) => frames.abort(reason),
  };
}

/** Sends `request` on a new stream of `protocol`, and returns the answer. Rejects when `signal` fires. */
export async function ask(
  connection: Connection,
  protocol: string,
  request: unknown,
  maxBytes: number,
  signal: AbortSignal,
): Promise<unknown> {
  const exchange = jsonExchange(await connection.newStream([protocol], { signal }), maxBytes);
  using _listener = addAbortListener(signal, () => exchange.abort(asError(signal.reason)));
  exchange.send(request);
  const answer = await exchange.receive();
  await exchange.close();
  return answer;
}

function parse(payload: Uint8Array): unknown {
  try {
    return JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(payload));
  } catch {
    throw new WireError('malformed', 'a message is not JSON');
  }
}
