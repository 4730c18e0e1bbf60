/** A libp2p stream as a Node Duplex. Back-pressure and half-close are passed through to the other end. */
import { Duplex } from 'node:stream';
import type { Stream, StreamCloseEvent, StreamMessageEvent } from '@libp2p/interface';
import { asError } from './error-text.ts';
import { StreamWriter } from './stream-writer.ts';

/**
 * Takes over a stream. Nobody else may read from it or write to it afterwards. A broken connection looks like a normal
 * end of the stream, so a protocol must mark the end of its data.
 */
export class StreamDuplex extends Duplex {
  readonly #stream: Stream;
  readonly #writer: StreamWriter;
  /** The callback of a write that waits until the stream has drained. */
  #pendingWriteDone: (() => void) | undefined;
  #ended = false;
  /** Whether the stream is resuming. It delivers its buffered data then, and must not be paused meanwhile. */
  #resuming = false;
  #isFull = false;

  constructor(stream: Stream) {
    super({ allowHalfOpen: true });
    this.#stream = stream;
    stream.addEventListener('message', (event) => this.#onMessage(event));
    this.#writer = new StreamWriter(stream, 'bulk', () => this.#finishPendingWrite());
    stream.addEventListener('end', () => this.#end());
    stream.addEventListener('close', (event) => this.#onClose(event));
    // A peer can reset a stream at any time, also before its owner listens. That must not end the daemon.
    this.on('error', () => undefined);
    if (stream.status === 'reset' || stream.status === 'aborted') this.destroy(new Error('the stream was reset'));
    // Data that came with the negotiation is delivered in a microtask, and must precede the end.
    else if (stream.readableEnded) queueMicrotask(() => this.#end());
  }

  override _read(): void {
    if (this.#stream.readStatus !== 'paused') return;
    this.#isFull = false;
    this.#resuming = true;
    // `resume` always ends by asking the other side for more data, which would undo a pause made meanwhile. So pause
    // afterwards.
    this.#stream.resume();
    this.#resuming = false;
    if (this.#isFull) this.#pause();
  }

  override _write(chunk: Buffer, _encoding: BufferEncoding, done: (error?: Error | null) => void): void {
    try {
      if (this.#writer.write(chunk)) done();
      else this.#pendingWriteDone = done;
    } catch (error) {
      done(asError(error));
    }
  }

  override _final(done: (error?: Error | null) => void): void {
    this.#writer.close().then(
      () => done(),
      (error: unknown) => done(asError(error)),
    );
  }

  override _destroy(error: Error | null, done: (error?: Error | null) => void): void {
    this.#finishPendingWrite();
    if (this.#stream.status === 'open' || this.#stream.status === 'closing') {
      this.#stream.abort(error ?? new Error('the stream was closed'));
    }
    done(error);
  }

  #onMessage(event: StreamMessageEvent): void {
    const pieces = event.data instanceof Uint8Array ? [event.data] : event.data;
    let wantsMore = true;
    for (const piece of pieces) wantsMore = this.push(piece);
    this.#isFull = !wantsMore;
    if (!wantsMore && !this.#resuming) this.#pause();
  }

  #pause(): void {
    if (this.#stream.readStatus === 'readable') this.#stream.pause();
  }

  #finishPendingWrite(): void {
    const done = this.#pendingWriteDone;
    this.#pendingWriteDone = undefined;
    done?.();
  }

  #end(): void {
    if (this.#ended || this.destroyed) return;
    this.#ended = true;
    this.push(null);
  }

  #onClose(event: StreamCloseEvent): void {
    if (this.destroyed) return;
    if (event.error !== undefined) {
      this.destroy(event.error);
      return;
    }
    this.#finishPendingWrite();
    // The next `_read` delivers the remaining data, followed by the end.
    if (this.#stream.readBufferLength === 0) this.#end();
  }
}
