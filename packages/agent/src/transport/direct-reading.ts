/**
 * Passes incoming bytes on by a call. libp2p's streams put each piece into a list and dispatch an event, which costs more
 * than decrypting a short message. They still buffer what arrives while nobody reads.
 */
import type { MessageStream } from '@libp2p/interface';
import type { AbstractMessageStream } from '@libp2p/utils';

/** An array of bytes, or one of libp2p's lists of them. */
export type Bytes = Uint8Array | { subarray(): Uint8Array };

/** The bytes in one array. Only a list of several parts is copied. */
export function joined(bytes: Bytes): Uint8Array {
  return bytes instanceof Uint8Array ? bytes : bytes.subarray();
}

/** Takes the next bytes of a stream. It may keep them, but must not change them. */
export type Receiver = (bytes: Uint8Array) => void;

/** A stream that can call its only reader directly. */
export interface DirectSource extends AbstractMessageStream {
  receiver: Receiver | undefined;
}

/** Passes bytes to the reader of a stream, behind all that the stream has buffered. */
export function deliver(stream: DirectSource, bytes: Uint8Array): void {
  const isFlowing =
    stream.readStatus === 'readable' && stream.remoteWriteStatus === 'writable' && stream.readBufferLength === 0;
  if (isFlowing && stream.receiver !== undefined) stream.receiver(bytes);
  else stream.onData(bytes);
}

/** Makes `receiver` the only reader of a stream, beginning with the bytes that it has buffered. */
export function receive(stream: MessageStream, receiver: Receiver): void {
  if ('receiver' in stream) stream.receiver = receiver;
  stream.addEventListener('message', ({ data }) => {
    for (const piece of data instanceof Uint8Array ? [data] : data) receiver(piece);
  });
}
