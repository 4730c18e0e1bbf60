/** Frames over one libp2p stream, in both directions. */

import type { Stream, StreamCloseEvent } from '@libp2p/interface';
import { encodeFrames, FrameDecoder } from '@n3x/core/wire/frame';
import { WireError } from '@n3x/core/wire/wire-error';
import { asError } from './error-text.ts';
import { StreamWriter } from './stream-writer.ts';

/** Callbacks to the owner of a stream. */
export interface FrameStreamHandlers {
  /** A payload, valid only during the call. A {@link WireError} thrown here ends the stream. */
  onPayload(payload: Uint8Array): void;
  /** Data has arrived, which need not complete a payload. */
  onData?(bytes: number): void;
  /** The stream accepts data again after `send` returned false. */
  onDrain(): void;
  /** The stream has ended. Called once. `problem` is a {@link WireError} when the peer sent invalid data. */
  onEnd(problem: Error | undefined): void;
}

/** Frames over one libp2p stream. */
export class FrameStream {
  readonly #stream: Stream;
  readonly #writer: StreamWriter;
  readonly #handlers: FrameStreamHandlers;
  readonly #decoder: FrameDecoder;
  #isEnded = false;

  /** Starts reading immediately. `maxBytes` limits accepted payloads. */
  constructor(stream: Stream, maxBytes: number, handlers: FrameStreamHandlers) {
    this.#stream = stream;
    this.#handlers = handlers;
    this.#decoder = new FrameDecoder(maxBytes);
    this.#writer = new StreamWriter(stream, 'control', () => {
      if (!this.#isEnded) handlers.onDrain();
    });
    stream.addEventListener('message', ({ data }) => {
      handlers.onData?.(data.byteLength);
      for (const piece of data instanceof Uint8Array ? [data] : data) this.#decode(piece);
    });
    stream.addEventListener('end', () => this.#onPeerEnd());
    stream.addEventListener('close', (event) => this.#onClose(event));
    if (stream.readableEnded) queueMicrotask(() => this.#onPeerEnd());
  }

  /** Whether neither side has ended the stream. */
  get open(): boolean {
    return !this.#isEnded;
  }

  /** Bytes that the stream has accepted but not sent yet. */
  get bufferedBytes(): number {
    return this.#writer.bufferedBytes;
  }

  /** Sends payloads as frames in one buffer. Returns false when the stream accepts no more until `onDrain`. */
  send(payloads: readonly Uint8Array[]): boolean {
    if (this.#isEnded) return false;
    try {
      return this.#writer.write(encodeFrames(payloads, Buffer.allocUnsafe));
    } catch (error) {
      this.#finish(asError(error));
      return false;
    }
  }

  /** Stops delivering payloads. The peer must wait once its window is used up. */
  pause(): void {
    if (!this.#isEnded) this.#stream.pause();
  }

  /** Resumes delivery. */
  resume(): void {
    if (!this.#isEnded) this.#stream.resume();
  }

  /** Ends the stream immediately. Unsent data is lost. */
  abort(reason: Error): void {
    this.#finish(reason);
  }

  /**
   * Ends the stream after all data has been sent, or after `timeoutMs`. The peer then has the same time to end its
   * side. Does not call `onEnd`.
   */
  async close(timeoutMs: number): Promise<void> {
    this.#isEnded = true;
    const stream = this.#stream;
    try {
      await this.#writer.close({ signal: AbortSignal.timeout(timeoutMs) });
    } catch (error) {
      stream.abort(asError(error));
    }
    if (stream.status === 'closed' || stream.status === 'aborted' || stream.status === 'reset') return;
    const timer = setTimeout(() => stream.abort(new Error('the peer did not end its side')), timeoutMs);
    stream.addEventListener('close', () => clearTimeout(timer), { once: true });
  }

  readonly #deliver = (payload: Uint8Array): void => {
    if (!this.#isEnded) this.#handlers.onPayload(payload);
  };

  #decode(piece: Uint8Array): void {
    try {
      this.#decoder.push(piece, this.#deliver);
    } catch (error) {
      if (!(error instanceof WireError)) throw error;
      this.#finish(error);
    }
  }

  /** Handles the end of the peer's side by ending the whole stream, which is useless in only one direction. */
  #onPeerEnd(): void {
    if (this.#isEnded) return;
    try {
      // A reset or a broken connection may cut a frame, which is no fault of the peer.
      if (this.#stream.status === 'open') this.#decoder.end();
      this.#finish(undefined);
    } catch (error) {
      if (!(error instanceof WireError)) throw error;
      this.#finish(error);
    }
  }

  #onClose(event: StreamCloseEvent): void {
    if (this.#isEnded) return;
    if (event.error === undefined) this.#onPeerEnd();
    else this.#finish(event.error);
  }

  #finish(problem: Error | undefined): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.#stream.abort(problem ?? new Error('the peer ended the stream'));
    this.#handlers.onEnd(problem);
  }
}
