/**
 * A connection after its handshake: noise's messages, each behind its length
 * (https://github.com/libp2p/specs/blob/master/noise/README.md#wire-format). It reads and writes the socket itself, with one
 * write for each message. libp2p's connection still opens, closes and times it.
 */
import type { Socket } from 'node:net';
import type { AbortOptions, MessageStream } from '@libp2p/interface';
import { AbstractMessageStream, type SendResult } from '@libp2p/utils';
import { FrameDecoder } from '@n3x/core/wire/frame';
import { WireError } from '@n3x/core/wire/wire-error';
import { type Bytes, type DirectSource, deliver, joined, type Receiver, receive } from './direct-reading.ts';
import { asError } from './error-text.ts';

/** Bytes in the length of a message. */
export const LENGTH_BYTES = 2;
/** Maximum size in bytes of an encrypted message. */
export const MESSAGE_BYTES_MAX = 0xffff;
/** Bytes that encryption adds to a message. */
const TAG_BYTES = 16;
const PLAIN_BYTES_MAX = MESSAGE_BYTES_MAX - TAG_BYTES;

/** The ciphers of a connection. Both throw when their nonces are used up, and `decrypt` for a forged message. */
export interface Session {
  encrypt(plaintext: Uint8Array): Bytes;
  decrypt(ciphertext: Uint8Array): Bytes;
}

/** An encrypted byte stream. Any fault ends its connection. */
export class SecureStream extends AbstractMessageStream implements DirectSource {
  receiver: Receiver | undefined;
  readonly #tcp: MessageStream;
  readonly #socket: Socket;
  readonly #session: Session;
  readonly #messages = new FrameDecoder(MESSAGE_BYTES_MAX, LENGTH_BYTES);

  /** Takes over the data of `socket` from `tcp`, which is libp2p's connection on it. */
  constructor(tcp: MessageStream, socket: Socket, session: Session) {
    super({ log: tcp.log, direction: tcp.direction });
    this.#tcp = tcp;
    this.#socket = socket;
    this.#session = session;
    // What came with the end of the handshake follows in a microtask, and so before the socket's next data.
    receive(tcp, this.#take);
    readSocket(socket, this.#take);
    tcp.addEventListener('drain', () => this.safeDispatchEvent('drain'));
    tcp.addEventListener('close', ({ error, local }) => {
      if (error === undefined) this.onTransportClosed();
      else if (local === true) this.abort(error);
      else this.onRemoteReset();
    });
  }

  /**
   * Sends at most 65,519 bytes as one message, and does not keep them. Returns false if the socket is full until `drain`,
   * or closed. Never throws.
   */
  write(plaintext: Uint8Array): boolean {
    if (!this.#socket.writable) return false;
    let sealed: Uint8Array;
    try {
      sealed = joined(this.#session.encrypt(plaintext));
    } catch (error) {
      this.abort(asError(error));
      return false;
    }
    const message = Buffer.allocUnsafe(LENGTH_BYTES + sealed.length);
    message[0] = sealed.length >>> 8;
    message[1] = sealed.length;
    message.set(sealed, LENGTH_BYTES);
    return this.#socket.write(message);
  }

  sendData(data: Bytes): SendResult {
    const bytes = joined(data);
    let canSendMore = true;
    for (let at = 0; at < bytes.length; at += PLAIN_BYTES_MAX) {
      canSendMore = this.write(bytes.subarray(at, at + PLAIN_BYTES_MAX));
    }
    return { sentBytes: bytes.length, canSendMore };
  }

  sendReset(error: Error): void {
    this.#tcp.abort(error);
  }

  sendPause(): void {
    this.#tcp.pause();
  }

  sendResume(): void {
    this.#tcp.resume();
  }

  close(options?: AbortOptions): Promise<void> {
    return this.#tcp.close(options);
  }

  readonly #take = (bytes: Uint8Array): void => {
    try {
      this.#messages.push(bytes, this.#open);
    } catch (error) {
      if (!(error instanceof WireError)) throw error;
      this.abort(error);
    }
  };

  readonly #open = (sealed: Uint8Array): void => {
    if (this.status !== 'open') return;
    let plaintext: Uint8Array;
    try {
      plaintext = joined(this.#session.decrypt(sealed));
    } catch (error) {
      this.abort(asError(error));
      return;
    }
    deliver(this, plaintext);
  };
}

/** Makes `receiver` the only reader of a socket. */
function readSocket(socket: Socket, receiver: Receiver): void {
  socket.removeAllListeners('data').on('data', receiver);
  // Node pushes what it has read into the socket's stream, which would emit it and then schedule a needless read.
  const push = socket.push.bind(socket);
  socket.push = (bytes: Buffer | null): boolean => {
    if (bytes === null || socket.readableFlowing !== true || socket.readableLength > 0) return push(bytes);
    receiver(bytes);
    return true;
  };
}
