/** Sends the file of an image in pieces, so that its size costs no memory. */
import { type ErrorBody, N3xError } from '@n3x/core/base/errors';
import { guestSocket } from './guest-socket.ts';

const PIECE_BYTES = 512 * 1024;
/** A hidden tab may wake only once a second, and then sends this much. */
const QUEUED_BYTES_MAX = 32 * 1024 * 1024;
/** Times in ms between two checks of the send queue, and between two progress reports. */
const POLL_MS = 50;
const REPORT_MS = 300;

/** Reads a piece of the file, and puts its length in front as four bytes. */
async function frameOf(piece: Blob): Promise<Uint8Array<ArrayBuffer>> {
  const frame = new Uint8Array(4 + piece.size);
  new DataView(frame.buffer).setUint32(0, piece.size);
  const content = await piece.arrayBuffer().catch((cause) => {
    throw new N3xError('N3X_INVALID', 'the file has changed or cannot be read: choose it again', { cause });
  });
  frame.set(new Uint8Array(content), 4);
  return frame;
}

/**
 * Uploads the file, and resolves when all of it is sent and the stream has closed. The state of the image then shows
 * whether the host accepted it.
 */
export async function sendFile(
  name: string,
  file: Blob,
  onProgress: (bytes: number) => void,
  signal: AbortSignal,
): Promise<void> {
  let problem: ErrorBody = { code: 'N3X_UNREACHABLE', message: 'the upload broke off: try it again' };
  let isOpen = false;
  let isFullySent = false;
  let offset = 0;
  const socket = guestSocket('openImageUpload', name, ({ error }) => {
    isOpen = error === undefined;
    problem = error ?? problem;
  });
  const progressTimer = setInterval(() => onProgress(Math.max(0, offset - socket.bufferedAmount)), REPORT_MS);
  try {
    while (socket.readyState <= WebSocket.OPEN) {
      signal.throwIfAborted();
      if (isOpen && !isFullySent && socket.bufferedAmount < QUEUED_BYTES_MAX) {
        const piece = file.slice(offset, offset + PIECE_BYTES);
        socket.send(await frameOf(piece));
        offset += piece.size;
        // An empty piece ends the file.
        isFullySent = piece.size === 0;
      } else await new Promise((resolve) => setTimeout(resolve, POLL_MS));
    }
  } finally {
    clearInterval(progressTimer);
    socket.close();
  }
  if (!isFullySent) throw new N3xError(problem.code, problem.message);
}
