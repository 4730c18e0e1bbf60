/**
 * This library's yamux ignores its option `maxMessageSize`, and sends up to a whole window as one frame. The receiver sees
 * nothing of a frame before its end, so a thin link would look dead.
 */
import type { Stream } from '@libp2p/interface';

const FRAME_BYTES = 32 * 1024;

interface Bytes {
  readonly byteLength: number;
  sublist(from: number, to: number): Bytes;
}

/** The part of a yamux stream that this uses. The caller of `sendData` offers the unsent rest again. */
function isSender(stream: object): stream is { sendData(data: Bytes): unknown } {
  return 'sendData' in stream;
}

/** Makes `stream` send long data in several frames. Ignores streams of another kind. */
export function shortFrames(stream: Stream): void {
  if (!isSender(stream)) return;
  const send = stream.sendData.bind(stream);
  stream.sendData = (data) => send(data.byteLength > FRAME_BYTES ? data.sublist(0, FRAME_BYTES) : data);
}
