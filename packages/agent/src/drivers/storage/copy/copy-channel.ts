/**
 * Sends and receives the frames of a copy over a byte stream, in order. Sizes are bounded, back-pressure is respected,
 * and no wait is endless.
 */
import { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { FRAME_HEADER_BYTES } from '@n3x/core/wire/frame';
import { WireError } from '@n3x/core/wire/wire-error';
import { countTransferred } from './chunk-memory.ts';
import { encodeFrame } from './copy-frames.ts';
import { pageAlignedBuffer } from './image-file.ts';

/** Idle time limit in ms for either side. */
export const IDLE_TIMEOUT_MS = 30_000;
/** Unread frames and bytes at which the stream is paused. */
const QUEUED_FRAMES = 16;
const QUEUED_BYTES = 4 * 1_048_576;
/** Kind of the empty keep-alive frame, which only says that its sender is still working. */
const KEEP_ALIVE_KIND = 15;

/** A payload at the start of a buffer. */
interface Frame {
  readonly buffer: Buffer;
  readonly length: number;
}

/** Frames over one stream. The channel owns the stream. */
export class CopyChannel {
  readonly #duplex: Duplex;
  readonly #idleMs: number;
  readonly #over = new AbortController();
  readonly #maxBytes: number;
  readonly #header: Frame = { buffer: Buffer.alloc(FRAME_HEADER_BYTES), length: FRAME_HEADER_BYTES };
  /** The header or the payload that is arriving, and how much of it is here. */
  #filling = this.#header;
  #filled = 0;
  readonly #queue: Frame[] = [];
  /**
   * Buffers are reused. Allocating new ones would cost more than the encryption, and cause garbage collection pauses.
   */
  readonly #spare: Buffer[] = [];
  /** The buffer of the payload that `next` returned last. The caller may use it until the next call. */
  #lent: Buffer | undefined;
  /** What follows the queue: the end of the stream, or an error. */
  #ending: 'end' | Error | undefined;
  #wake: (() => void) | undefined;
  /** The time limits of pending operations. */
  readonly #timers = new Set<NodeJS.Timeout>();

  /** `maxBytes` bounds the payloads that are accepted. */
  constructor(duplex: Duplex, maxBytes: number, idleMs = IDLE_TIMEOUT_MS) {
    this.#duplex = duplex;
    this.#maxBytes = maxBytes;
    this.#idleMs = idleMs;
    duplex.on('data', (piece: Uint8Array) => this.#receiveBytes(piece));
    duplex.on('end', () => this.#finish(this.#filled === 0 && this.#filling === this.#header ? 'end' : truncated()));
    duplex.on('error', (error) => this.#finish(error));
    duplex.on('close', () => {
      this.#finish(new Error('the stream was closed'));
      this.#over.abort(duplex.errored ?? new Error('the stream was closed'));
    });
  }

  /** Aborts when the stream ends, whoever ended it. */
  get over(): AbortSignal {
    return this.#over.signal;
  }

  /**
   * The next payload, which is valid until the next call. Undefined when the other side has ended the stream between
   * two frames. Rejects with a `WireError` for invalid data, and with another error when the stream breaks or is idle
   * for too long.
   */
  async next(): Promise<Buffer | undefined> {
    for (;;) {
      if (this.#lent !== undefined) this.#spare.push(this.#lent);
      const frame = this.#queue.shift();
      this.#lent = frame?.buffer;
      if (!this.#isFull() && this.#duplex.isPaused()) this.#duplex.resume();
      if (frame !== undefined) return frame.buffer.subarray(0, frame.length);
      if (this.#ending === 'end') return undefined;
      if (this.#ending !== undefined) throw this.#ending;
      await this.#withIdleLimit(new Promise<void>((resolve) => (this.#wake = resolve)));
    }
  }

  /** Sends an encoded frame. Its bytes may be used again when this resolves. Rejects like `next`. */
  send(frame: Uint8Array): Promise<void> {
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    // Copy the frame unless the stream is a socket: only a socket is certainly done with the bytes when its callback
    // runs.
    const isSocket = this.#duplex instanceof Socket;
    if (!isSocket) countTransferred(frame.length);
    this.#duplex.write(isSocket ? frame : Buffer.from(frame), (error) => (error ? reject(error) : resolve()));
    return this.#withIdleLimit(promise);
  }

  /**
   * Sends keep-alive frames while `work` runs, so that the other side does not time out. `work` needs its own time
   * limit.
   */
  async during<T>(work: Promise<T>): Promise<T> {
    const sendKeepAlive = (): void => {
      if (this.#duplex.writable && this.#duplex.writableLength === 0)
        this.#duplex.write(encodeFrame(KEEP_ALIVE_KIND, Buffer.of()));
    };
    const timer = setInterval(sendKeepAlive, this.#idleMs / 4);
    try {
      return await work;
    } finally {
      clearInterval(timer);
    }
  }

  /** Ends this direction. Resolves once the other side has ended its own, or the stream has ended for any reason. */
  async close(): Promise<void> {
    if (this.#duplex.destroyed) return;
    const timer = setTimeout(() => this.destroy(), this.#idleMs);
    this.#duplex.end();
    try {
      while ((await this.next()) !== undefined);
    } catch (error) {
      // After invalid data, the other side still has to read why it is refused. The timer ends that.
      if (error instanceof WireError && !this.over.aborted) {
        await new Promise((resolve) => this.#duplex.resume().once('close', resolve));
      }
      this.destroy();
    } finally {
      clearTimeout(timer);
    }
  }

  /** Gives the stream back, paused. The other side must have sent nothing after the last frame that was read. */
  release(): Duplex {
    return this.#duplex.pause().removeAllListeners('data');
  }

  /** Ends the stream immediately in both directions. Pending operations reject with `error`. */
  destroy(error?: Error): void {
    if (error !== undefined) this.#queue.length = 0;
    if (!this.#duplex.destroyed) this.#duplex.destroy(error);
  }

  /** Copies incoming bytes into frames. The stream may reuse its buffer afterwards. */
  #receiveBytes(piece: Uint8Array): void {
    if (!(this.#duplex instanceof Socket)) countTransferred(piece.length);
    for (let at = 0; at < piece.length && this.#ending === undefined;) {
      const part = piece.subarray(at, at + this.#filling.length - this.#filled);
      this.#filling.buffer.set(part, this.#filled);
      at += part.length;
      this.#filled += part.length;
      if (this.#filled < this.#filling.length) return;
      this.#filled = 0;
      if (this.#filling === this.#header) this.#beginPayload(this.#header.buffer.readUInt32BE());
      else this.#completeFrame();
    }
  }

  #beginPayload(length: number): void {
    if (length === 0) this.#finish(new WireError('emptyFrame', 'the frame is empty'));
    else if (length > this.#maxBytes) {
      this.#finish(new WireError('oversizedFrame', `the frame has ${length} bytes; the limit is ${this.#maxBytes}`));
    } else {
      const spare = this.#spare.pop();
      // Page-align the byte after the frame's kind, where image data begins, so that it can be written with direct I/O.
      this.#filling = {
        buffer: spare !== undefined && spare.length >= length ? spare : pageAlignedBuffer(length, 1),
        length,
      };
    }
  }

  #completeFrame(): void {
    const frame = this.#filling;
    this.#filling = this.#header;
    if (frame.buffer[0] === KEEP_ALIVE_KIND) {
      this.#spare.push(frame.buffer);
      for (const timer of this.#timers) timer.refresh();
      return;
    }
    this.#queue.push(frame);
    if (this.#isFull()) this.#duplex.pause();
    this.#wake?.();
  }

  #isFull(): boolean {
    const bytes = this.#queue.reduce((sum, { length }) => sum + length, 0);
    return this.#queue.length >= QUEUED_FRAMES || bytes >= QUEUED_BYTES;
  }

  #finish(last: 'end' | Error): void {
    this.#ending ??= last;
    this.#wake?.();
  }

  async #withIdleLimit<T>(work: Promise<T>): Promise<T> {
    const { promise: idle, reject } = Promise.withResolvers<never>();
    const timer = setTimeout(() => {
      const error = new Error(`no data for ${this.#idleMs / 1000} s`);
      reject(error);
      this.destroy(error);
    }, this.#idleMs);
    this.#timers.add(timer);
    try {
      return await Promise.race([work, idle]);
    } finally {
      this.#timers.delete(timer);
      clearTimeout(timer);
    }
  }
}

function truncated(): WireError {
  return new WireError('truncatedFrame', 'the stream ended in the middle of a message');
}
