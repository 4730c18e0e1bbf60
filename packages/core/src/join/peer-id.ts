/**
 * Converts Ed25519 peer ids between their usual text and the 32 bytes of their key. The text is base58 (Bitcoin's
 * alphabet) of an identity multihash of the key in libp2p's protobuf encoding:
 * https://github.com/libp2p/specs/blob/master/peer-ids/peer-ids.md
 */
import { base58 } from '@scure/base';

/** Identity multihash of 36 bytes, then protobuf: key type Ed25519 and 32 bytes of key. */
const PREFIX = [0x00, 0x24, 0x08, 0x01, 0x12, 0x20];
/** The 52 digits of such an id. */
const PEER_ID = /^[1-9A-HJ-NP-Za-km-z]{52}$/;

/** Length of an Ed25519 public key in bytes. */
export const PEER_KEY_BYTES = 32;

/** The key in an Ed25519 peer id; undefined if the text is not one. */
export function peerIdToKey(peerId: string): Uint8Array | undefined {
  if (!PEER_ID.test(peerId)) return undefined;
  const key = base58.decode(peerId).slice(-PEER_KEY_BYTES);
  return keyToPeerId(key) === peerId ? key : undefined;
}

/** The peer id of an Ed25519 public key of 32 bytes. */
export function keyToPeerId(key: Uint8Array): string {
  return base58.encode(Uint8Array.of(...PREFIX, ...key));
}
