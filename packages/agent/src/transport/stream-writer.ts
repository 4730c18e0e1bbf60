/**
 * Writes to a libp2p stream in slices, and only while the stream can send them. yamux would send all that has queued up as
 * one frame of up to a whole window. The receiver sees nothing of a frame before its end, so a slow link would look dead.
 */
import type { Stream } from '@libp2p/interface';
import { asError } from './error-text.ts';

export const SLICE_BYTES = 32 * 1024;

/**
 * When a congested connection can send again, `control` streams write first, so that `bulk` streams cannot starve them.
 */
export type Priority = 'control' | 'bulk';

export class StreamWriter {
  readonly #stream: Stream;
  readonly #queue: Uint8Array[] = [];
  #queuedBytes = 0;

  /** `onDrain` is called when all data has gone to the stream, and the stream accepts more. */
  constructor(stream: Stream, priority: Priority, onDrain: () => void) {
    this.#stream = stream;
    const resume = (): void => {
      if (stream.status !== 'open' || stream.writeStatus !== 'writable') return;
      try {
        if (!this.#flush()) return;
      } catch (error) {
        stream.abort(asError(error));
        return;
      }
      onDrain();
    };
    const schedule = priority === 'control' ? queueMicrotask : setImmediate;
    stream.addEventListener('drain', () => schedule(resume));
  }

  /** Bytes that have not been sent yet. */
  get bufferedBytes(): number {
    return this.#queuedBytes + this.#stream.writeBufferLength;
  }

  /** Returns false if the caller should wait for `onDrain`. Throws if the stream is closed. */
  write(bytes: Uint8Array): boolean {
    if (this.#stream.writeStatus !== 'writable') throw new Error('the stream is closed');
    for (let at = 0; at < bytes.length; at += SLICE_BYTES) this.#queue.push(bytes.subarray(at, at + SLICE_BYTES));
    this.#queuedBytes += bytes.length;
    return this.#flush();
  }

  /** Closes the writing side, after all data has been sent. */
  async close(options?: Parameters<Stream['close']>[0]): Promise<void> {
    this.#queuedBytes = 0;
    for (const slice of this.#queue.splice(0)) this.#stream.send(slice);
    await this.#stream.close(options);
  }

  /** Sends queued slices while the stream has room. Returns true if the queue is empty and the stream accepts more. */
  #flush(): boolean {
    while (!this.#stream.writableNeedsDrain) {
      const slice = this.#queue.shift();
      if (slice === undefined) return true;
      this.#queuedBytes -= slice.length;
      this.#stream.send(slice);
    }
    return false;
  }
}
