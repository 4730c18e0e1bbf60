/** One stream of a yamux connection, with its two windows. libp2p's base class has its buffers, states and events. */
import type { MessageStream } from '@libp2p/interface';
import { AbstractStream, type SendResult } from '@libp2p/utils';
import type { DirectSource, Receiver } from './direct-reading.ts';
import { DATA_BYTES_MAX, FLAG, FRAME } from './yamux-frames.ts';

/** Maximum amount of unread data in transit on a stream, in bytes. The protocol sets the first size. */
const WINDOW = { first: 256 * 1024, last: 1024 * 1024 };
/** The window doubles if half of it is used up within so many round trips. */
const GROWTH_ROUND_TRIPS = 4;

/** The connection of a stream. */
export interface StreamCarrier {
  readonly log: MessageStream['log'];
  /** Undefined until it is measured. */
  readonly roundTripMs: number | undefined;
  /** From a frame that has found the connection full until the streams' `onMuxerDrain`. */
  readonly isFull: boolean;
  /** Sends a frame. Returns false if the connection is full until the stream's `onMuxerDrain`. Never throws. */
  sendFrame(type: number, flags: number, streamId: number, length: number, data?: Uint8Array): boolean;
}

export class YamuxStream extends AbstractStream implements DirectSource {
  receiver: Receiver | undefined;
  readonly #carrier: StreamCarrier;
  readonly #streamId: number;
  /** Flags for the next frame. */
  #flags: number;
  /** Bytes that this side may still send. */
  #credit = WINDOW.first;
  /** Bytes that the peer may still send, of `#window`. */
  #granted = WINDOW.first;
  #window = WINDOW.first;
  #grantedAtMs = performance.now();

  /** An outbound stream announces itself immediately. An inbound one is confirmed with its first frame. */
  constructor(carrier: StreamCarrier, streamId: number, direction: MessageStream['direction']) {
    super({ id: String(streamId), direction, log: carrier.log });
    this.#carrier = carrier;
    this.#streamId = streamId;
    this.#flags = direction === 'inbound' ? FLAG.ack : FLAG.syn;
    if (direction === 'outbound') this.#sendFrame(FRAME.window, 0);
  }

  /** Data that need not wait skips the buffer. */
  override send(data: Parameters<AbstractStream['send']>[0]): boolean {
    const isFree = this.writeStatus === 'writable' && !this.writableNeedsDrain && this.writeBufferLength === 0;
    if (!isFree || !(data instanceof Uint8Array)) return super.send(data);
    if (data.length === 0 || data.length > Math.min(this.#credit, DATA_BYTES_MAX)) return super.send(data);
    this.writableNeedsDrain = !this.#sendBody(data);
    return !this.writableNeedsDrain;
  }

  /** Even a full connection takes one frame, so that no stream starves the others. */
  sendData(data: Parameters<AbstractStream['sendData']>[0]): SendResult {
    let sentBytes = 0;
    let canSendMore = true;
    while (canSendMore && sentBytes < data.byteLength) {
      const length = Math.min(data.byteLength - sentBytes, this.#credit, DATA_BYTES_MAX);
      canSendMore = length > 0 && this.#sendBody(data.subarray(sentBytes, sentBytes + length));
      sentBytes += length;
    }
    return { sentBytes, canSendMore };
  }

  sendReset(): void {
    this.#carrier.sendFrame(FRAME.window, FLAG.rst, this.#streamId, 0);
  }

  async sendCloseWrite(): Promise<void> {
    this.#flags |= FLAG.fin;
    this.#sendFrame(FRAME.window, 0);
  }

  async sendCloseRead(): Promise<void> {
    // The protocol has no frame for it.
  }

  sendPause(): void {
    // The peer stops when the window is used up.
  }

  sendResume(): void {
    this.grant();
  }

  /** The peer allows so many more bytes. */
  credited(bytes: number): void {
    const wasStuck = this.#credit === 0 && this.writeBufferLength > 0;
    this.#credit += bytes;
    // A peer that grants without reading must not fill this host's memory.
    if (wasStuck && bytes > 0 && !this.#carrier.isFull) this.safeDispatchEvent('drain');
  }

  /** The peer begins to send so many bytes. Returns false if they exceed its window. */
  expect(bytes: number): boolean {
    this.#granted -= bytes;
    return this.#granted >= 0;
  }

  /** Renews the peer's window once half of it is used up, unless the stream is paused. The peer need not wait meanwhile. */
  grant(): void {
    if (this.#granted > this.#window / 2 || this.readStatus === 'paused' || this.status !== 'open') return;
    const nowMs = performance.now();
    const { roundTripMs } = this.#carrier;
    if (roundTripMs !== undefined && nowMs - this.#grantedAtMs <= GROWTH_ROUND_TRIPS * roundTripMs) {
      this.#window = Math.min(2 * this.#window, WINDOW.last);
    }
    const bytes = this.#window - this.#granted;
    this.#granted = this.#window;
    this.#grantedAtMs = nowMs;
    this.#sendFrame(FRAME.window, bytes);
  }

  #sendBody(data: Uint8Array): boolean {
    this.#credit -= data.length;
    return this.#sendFrame(FRAME.data, data.length, data);
  }

  #sendFrame(type: number, length: number, data?: Uint8Array): boolean {
    const flags = this.#flags;
    this.#flags = 0;
    return this.#carrier.sendFrame(type, flags, this.#streamId, length, data);
  }
}
