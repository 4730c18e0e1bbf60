/**
 * Secures connections with noise. The library does the handshake and all cryptography. A {@link SecureStream} then
 * carries its messages, in place of the library's own stream.
 */
import { Socket } from 'node:net';
import { type NoiseComponents, noise } from '@chainsafe/libp2p-noise';
import { publicKeyFromProtobuf } from '@libp2p/crypto/keys';
import type { ConnectionEncrypter, MessageStream, SecureConnectionOptions, SecuredConnection } from '@libp2p/interface';
import { peerIdFromPublicKey } from '@libp2p/peer-id';
import { lpStream } from '@libp2p/utils';
import { assert } from '@n3x/core/base/assert';
import { LENGTH_BYTES, MESSAGE_BYTES_MAX, SecureStream, type Session } from './secure-stream.ts';

/** A finished handshake. The library has checked the signature of the peer's identity, and that it is the expected one. */
interface Handshake extends Session {
  readonly payload: {
    readonly identityKey: Uint8Array;
    readonly extensions?: { readonly streamMuxers?: readonly string[] };
  };
}

/** The methods of the library's encrypter that its `secureOutbound` and `secureInbound` call. Its types hide them. */
const SIDES = ['performHandshakeInitiator', 'performHandshakeResponder'] as const;
type Side = (typeof SIDES)[number];
type Handshaker = Record<
  Side,
  (
    messages: ReturnType<typeof lpStream>,
    own: NoiseComponents['privateKey'],
    log: MessageStream['log'],
    expected: NonNullable<SecureConnectionOptions['remotePeer']>['publicKey'],
    options: SecureConnectionOptions | undefined,
  ) => Promise<Handshake>
>;

function isHandshaker(encrypter: object): encrypter is Handshaker {
  return SIDES.every((side) => {
    const method: unknown = Reflect.get(encrypter, side);
    return typeof method === 'function' && method.length === 5;
  });
}

const HANDSHAKE_MESSAGES: Parameters<typeof lpStream>[1] = {
  maxDataLength: MESSAGE_BYTES_MAX,
  lengthEncoder: (length) => Uint8Array.of(length >>> 8, length),
  // Its `RangeError` means that more bytes are needed.
  lengthDecoder: (data) => Buffer.from(data.subarray(0, LENGTH_BYTES)).readUInt16BE(),
};

/** The encrypter for libp2p. It secures only connections of `@libp2p/tcp`. */
export function noiseEncrypter(components: NoiseComponents): ConnectionEncrypter {
  const library = noise()(components);
  assert(isHandshaker(library), 'noise has the methods for its handshake');
  const secure = async (
    side: Side,
    tcp: MessageStream,
    options: SecureConnectionOptions | undefined,
  ): Promise<SecuredConnection> => {
    assert('socket' in tcp && tcp.socket instanceof Socket, 'a connection of libp2p has its socket');
    const messages = lpStream(tcp, HANDSHAKE_MESSAGES);
    const expected = options?.remotePeer?.publicKey;
    const handshake = await library[side](messages, components.privateKey, tcp.log, expected, options);
    const { identityKey, extensions } = handshake.payload;
    const remotePeer = peerIdFromPublicKey(publicKeyFromProtobuf(identityKey));
    // Without a common one, libp2p negotiates over the new stream.
    const muxers = components.upgrader.getStreamMuxers();
    const offered = options?.skipStreamMuxerNegotiation === true ? undefined : extensions?.streamMuxers;
    const streamMuxer = offered?.map((name) => muxers.get(name)).find((one) => one !== undefined);
    const connection = new SecureStream(messages.unwrap(), tcp.socket, handshake);
    return { connection, remotePeer, ...(streamMuxer === undefined ? {} : { streamMuxer }) };
  };
  return {
    protocol: library.protocol,
    secureOutbound: (tcp, options) => secure('performHandshakeInitiator', tcp, options),
    secureInbound: (tcp, options) => secure('performHandshakeResponder', tcp, options),
  };
}
