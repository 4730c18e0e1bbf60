/** A join token in the right form. No cluster has made it. */
import { keyToPeerId } from '@n3x/core/join/peer-id';
import { encodeToken, makeToken, TOKEN_RANDOM_BYTES } from '@n3x/core/join/token';

const MEMBER = { address: '/ip4/192.0.2.7/tcp/7420', peerId: keyToPeerId(new Uint8Array(32)) };

/** The token as text. */
export const TOKEN = encodeToken(makeToken(new Uint8Array(TOKEN_RANDOM_BYTES), 'ab'.repeat(16), [MEMBER]));
