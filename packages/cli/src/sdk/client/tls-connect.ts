/**
 * Opens one TLS connection. The caller gets it only after the peer is verified, so no request can reach anyone else. A
 * pin is the hash of a public key that the client trusts.
 */
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { isIP } from 'node:net';
import { connect, type TLSSocket } from 'node:tls';
import { describeError } from '@n3x/core/base/errors';
import { ConnectionError } from '../errors/connection-error.ts';
import { type Connection, reasonOf } from './dialer.ts';

/** Time limit in ms for TCP and TLS together. */
const HANDSHAKE_MS = 8_000;
/** Time in ms of silence after which the kernel probes the peer. This also keeps a console alive through a NAT. */
const KEEPALIVE_MS = 30_000;
const WRONG_PIN_HINT =
  'no request was sent there. If the host has new keys, update N3X_PIN, or log in with a new invitation. A proxy needs --ca-file or N3X_CA_FILE';
const UNTRUSTED_HINT =
  'no request was sent there. Name the pin of the host (--pin, N3X_PIN) or a CA file (--ca-file, N3X_CA_FILE)';

/** Returns the pin of the peer: the SHA-256 of its public key, in base64. */
function pinOf(socket: TLSSocket): string | undefined {
  const key = socket.getPeerX509Certificate()?.publicKey.export({ type: 'spki', format: 'der' });
  return key === undefined ? undefined : createHash('sha256').update(key).digest('base64');
}

/**
 * Connects, and compares the peer's key with `pins`. Without pins, or with `ca` (PEM), it checks the certificate and
 * its name instead. Rejects with `ConnectionError`, which has a hint if the peer is not trusted.
 */
export async function connectTls(
  { url, pins }: { readonly url: string; readonly pins: readonly string[] },
  ca: string | undefined,
  signal: AbortSignal,
): Promise<Connection> {
  const { hostname, host, port, pathname } = new URL(url);
  const name = hostname.replace(/^\[(.*)\]$/, '$1');
  const isPinned = pins.length > 0 && ca === undefined;
  const stream = connect({
    host: name,
    port: Number(port || 443),
    rejectUnauthorized: !isPinned,
    ...(isIP(name) === 0 ? { servername: name } : {}),
    ...(ca === undefined ? {} : { ca }),
  });
  stream.on('error', () => stream.destroy());
  const timer = setTimeout(() => stream.destroy(new Error('no connection in time')), HANDSHAKE_MS);
  try {
    await once(stream, 'secureConnect', { signal });
  } catch (cause) {
    stream.destroy();
    if (!stream.authorizationError) {
      throw new ConnectionError(`${url}: ${reasonOf(cause) ?? describeError(cause)}`, { connected: false });
    }
    const message = `${url}: its certificate is not trusted (${stream.authorizationError})`;
    throw new ConnectionError(message, { connected: false, hint: UNTRUSTED_HINT });
  } finally {
    clearTimeout(timer);
  }
  const pin = pinOf(stream);
  if (isPinned && (pin === undefined || !pins.includes(pin))) {
    stream.destroy();
    throw new ConnectionError(`${url}: its key does not match the pin`, { connected: false, hint: WRONG_PIN_HINT });
  }
  stream.setNoDelay(true).setKeepAlive(true, KEEPALIVE_MS);
  // The first pin is that of the host's current key. A match with a later pin means that the host has switched keys.
  const hasNewKey = isPinned && pin !== pins[0];
  return { stream, name: url, host, prefix: pathname.replace(/\/+$/, ''), hasNewKey, mayBeProxy: !isPinned };
}
