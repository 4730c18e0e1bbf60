/**
 * Makes the two X.509 certificates (RFC 5280) of a P-256 key, because Node can only read certificates. The library for
 * that is large, so it loads with the first certificate.
 *
 * The anchor is the self-signed CA certificate. It has no addresses, so a saved copy never gets out of date. The
 * server's certificate has the current names, and the anchor is its issuer. Neither expires.
 */
import { createHash, createPublicKey, type KeyObject, subtle, X509Certificate } from 'node:crypto';
import type { Extension } from '@peculiar/x509';
import { plainAddress } from './plain-address.ts';

const ALGORITHM = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' };
/** The end date that means "does not expire" (RFC 5280, 4.1.2.5). */
const NEVER = '9999-12-31T23:59:59Z';

async function loadLibrary() {
  await import('reflect-metadata');
  return await import('@peculiar/x509');
}

function publicPart(key: KeyObject): Buffer<ArrayBuffer> {
  return createPublicKey(key).export({ type: 'spki', format: 'der' });
}

/** The pin of a private key: the SHA-256 of its public part, in base64. */
export function pinOf(key: KeyObject): string {
  return createHash('sha256').update(publicPart(key)).digest('base64');
}

function idOf(key: KeyObject): string {
  return Buffer.from(pinOf(key), 'base64').toString('hex', 0, 16);
}

async function certificate(key: KeyObject, use: 'anchor' | 'server', extensions: Extension[]): Promise<string> {
  const x509 = await loadLibrary();
  // Clients find an issuer by the bytes of its name. So the name includes the key's id, and has the same type of string
  // as in the anchors that clients have saved.
  const nameOf = (whose: typeof use) => new x509.Name([{ CN: [{ utf8String: `n3x ${whose} ${idOf(key)}` }] }]);
  const secret = key.export({ type: 'pkcs8', format: 'der' });
  const { rawData } = await x509.X509CertificateGenerator.create({
    issuer: nameOf('anchor'),
    subject: nameOf(use),
    notBefore: new Date(0),
    notAfter: new Date(NEVER),
    publicKey: publicPart(key),
    signingKey: await subtle.importKey('pkcs8', secret, ALGORITHM, false, ['sign']),
    signingAlgorithm: ALGORITHM,
    extensions: [...extensions, new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.serverAuth])],
  });
  return new X509Certificate(Buffer.from(rawData)).toString();
}

/** The certificate for the CA files of clients, in PEM. */
export async function anchorCertificate(key: KeyObject): Promise<string> {
  const x509 = await loadLibrary();
  return await certificate(key, 'anchor', [
    new x509.BasicConstraintsExtension(true, 0, true),
    new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign, true),
    new x509.SubjectKeyIdentifierExtension(idOf(key)),
  ]);
}

/** The certificate that the listener shows, in PEM. `names` are DNS names and IP addresses. */
export async function serverCertificate(key: KeyObject, names: readonly string[]): Promise<string> {
  const x509 = await loadLibrary();
  const entries = names.map((name) => {
    const address = plainAddress(name);
    return address === undefined ? new x509.GeneralName('dns', name) : new x509.GeneralName('ip', address);
  });
  return await certificate(key, 'server', [
    new x509.BasicConstraintsExtension(false, undefined, true),
    new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
    new x509.AuthorityKeyIdentifierExtension(idOf(key)),
    new x509.SubjectAlternativeNameExtension(entries.map((entry) => entry.toJSON())),
  ]);
}
