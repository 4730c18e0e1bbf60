/**
 * Makes a VNC connection read-only by dropping the viewer's key, pointer and clipboard messages. The other messages
 * must pass, because a viewer has to request each update.
 */

/** Version 3.8, no password, and a shared screen: the other choice would disconnect all other viewers. */
const HANDSHAKE = Buffer.from('RFB 003.008\n\x01\x01');
/** The type numbers of a client's messages (RFC 6143, 7.5). */
const PIXEL_FORMAT = 0;
const ENCODINGS = 2;
const UPDATE_REQUEST = 3;
const KEY = 4;
const POINTER = 5;
const CLIPBOARD = 6;
const ALLOWED_TYPES = [PIXEL_FORMAT, ENCODINGS, UPDATE_REQUEST];
const MESSAGE_BYTES_MAX = 1024;

/** Length of the first message, or of its head while that is incomplete. Infinite for an unknown message. */
function lengthOf(bytes: Buffer): number {
  switch (bytes[0]) {
    case PIXEL_FORMAT:
      return 20;
    case ENCODINGS:
      return bytes.length < 4 ? 4 : 4 + 4 * bytes.readUInt16BE(2);
    case UPDATE_REQUEST:
      return 10;
    case KEY:
      return 8;
    case POINTER:
      return 6;
    case CLIPBOARD:
      // The extended clipboard has negative lengths.
      return bytes.length < 8 ? 8 : 8 + Math.abs(bytes.readInt32BE(4));
    default:
      return Number.POSITIVE_INFINITY;
  }
}

/**
 * Creates the filter for one connection. It takes the viewer's bytes, and returns those that the VM may get. Undefined
 * means that it cannot parse the stream, and that the connection must end.
 */
export function viewOnly(): (bytes: Buffer) => Buffer | undefined {
  let handshakeLeft = HANDSHAKE;
  let buffered = Buffer.alloc(0);
  return (bytes) => {
    const greeting = bytes.subarray(0, handshakeLeft.length);
    if (!greeting.equals(handshakeLeft.subarray(0, greeting.length))) return undefined;
    handshakeLeft = handshakeLeft.subarray(greeting.length);
    buffered = Buffer.concat([buffered, bytes.subarray(greeting.length)]);
    const passed = [greeting];
    while (buffered.length > 0) {
      const length = lengthOf(buffered);
      if (length > MESSAGE_BYTES_MAX) return undefined;
      if (length > buffered.length) break;
      if (ALLOWED_TYPES.includes(buffered.readUInt8(0))) passed.push(buffered.subarray(0, length));
      buffered = buffered.subarray(length);
    }
    return Buffer.concat(passed);
  };
}
