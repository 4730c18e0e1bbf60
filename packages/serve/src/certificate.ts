/**
 * Writes the two X.509 certificates (RFC 5280) of a P-256 key, because Node can only read certificates.
 *
 * The anchor is the self-signed CA certificate. It has no addresses, so a saved copy never gets out of date. The
 * server's certificate has the current names, and the anchor is its issuer. Neither expires.
 */
import { createHash, createPublicKey, type KeyObject, randomBytes, sign, X509Certificate } from 'node:crypto';
import { addressBytes, plainAddress } from './plain-address.ts';

/** Tags of DER (X.690), and of the fields of a certificate. */
const TAG = {
  boolean: 0x01,
  integer: 0x02,
  bits: 0x03,
  octets: 0x04,
  oid: 0x06,
  text: 0x0c,
  sequence: 0x30,
  set: 0x31,
  utcTime: 0x17,
  time: 0x18,
  version: 0xa0,
  extensions: 0xa3,
  keyId: 0x80,
  dnsName: 0x82,
  ipAddress: 0x87,
};
/** Object identifiers, encoded. */
const OID = {
  ecdsaWithSha256: '2a8648ce3d040302',
  commonName: '550403',
  subjectKeyId: '551d0e',
  keyUsage: '551d0f',
  subjectAltName: '551d11',
  basicConstraints: '551d13',
  authorityKeyId: '551d23',
  extendedKeyUsage: '551d25',
  serverAuth: '2b06010505070301',
};

/** Encodes one DER value of less than 64 KiB. */
function der(tag: keyof typeof TAG, ...parts: Buffer[]): Buffer {
  const content = Buffer.concat(parts);
  const size = content.length;
  const longLength = size < 0x100 ? [0x81, size] : [0x82, size >> 8, size & 0xff];
  return Buffer.concat([Buffer.of(TAG[tag], ...(size < 0x80 ? [size] : longLength)), content]);
}

const TRUE = der('boolean', Buffer.of(0xff));
/** Key usages. The first byte counts the unused bits. */
const SIGNS_DATA = der('bits', Buffer.of(7, 0x80));
const SIGNS_CERTIFICATES = der('bits', Buffer.of(2, 0x04));
/** The validity period. Its end date means "does not expire" (RFC 5280, 4.1.2.5). */
const VALID_FOREVER = der(
  'sequence',
  der('utcTime', Buffer.from('700101000000Z')),
  der('time', Buffer.from('99991231235959Z')),
);

function oid(name: keyof typeof OID): Buffer {
  return der('oid', Buffer.from(OID[name], 'hex'));
}

function extension(name: keyof typeof OID, value: Buffer): Buffer {
  const critical = name === 'basicConstraints' || name === 'keyUsage' ? [TRUE] : [];
  return der('sequence', oid(name), ...critical, der('octets', value));
}

function publicPart(key: KeyObject): Buffer {
  return createPublicKey(key).export({ type: 'spki', format: 'der' });
}

/** The pin of a private key: the SHA-256 of its public part, in base64. */
export function pinOf(key: KeyObject): string {
  return createHash('sha256').update(publicPart(key)).digest('base64');
}

function idOf(key: KeyObject): Buffer {
  return Buffer.from(pinOf(key), 'base64').subarray(0, 16);
}

/**
 * Encodes the distinguished name of a certificate. Clients find an issuer by its name, so the name includes the key's
 * id.
 */
function nameOf(key: KeyObject, use: 'anchor' | 'server'): Buffer {
  const text = Buffer.from(`n3x ${use} ${idOf(key).toString('hex')}`);
  return der('sequence', der('set', der('sequence', oid('commonName'), der('text', text))));
}

function certificate(key: KeyObject, use: 'anchor' | 'server', extensions: readonly Buffer[]): string {
  const algorithm = der('sequence', oid('ecdsaWithSha256'));
  const forServers = extension('extendedKeyUsage', der('sequence', oid('serverAuth')));
  // The signed part: version 3 (encoded as 2), serial number, algorithm, issuer, validity, subject, public key and
  // extensions.
  const content = der(
    'sequence',
    der('version', der('integer', Buffer.of(2))),
    // The first byte keeps the serial number positive.
    der('integer', Buffer.of(1), randomBytes(15)),
    algorithm,
    nameOf(key, 'anchor'),
    VALID_FOREVER,
    nameOf(key, use),
    publicPart(key),
    der('extensions', der('sequence', ...extensions, forServers)),
  );
  const signature = der('bits', Buffer.of(0), sign('sha256', content, key));
  return new X509Certificate(der('sequence', content, algorithm, signature)).toString();
}

/** The certificate for the CA files of clients, in PEM. */
export function anchorCertificate(key: KeyObject): string {
  return certificate(key, 'anchor', [
    extension('basicConstraints', der('sequence', TRUE, der('integer', Buffer.of(0)))),
    extension('keyUsage', SIGNS_CERTIFICATES),
    extension('subjectKeyId', der('octets', idOf(key))),
  ]);
}

/** The certificate that the listener shows, in PEM. `names` are DNS names and IP addresses. */
export function serverCertificate(key: KeyObject, names: readonly string[]): string {
  const entries = names.map((name) => {
    const address = plainAddress(name);
    return address === undefined ? der('dnsName', Buffer.from(name)) : der('ipAddress', addressBytes(address));
  });
  return certificate(key, 'server', [
    extension('basicConstraints', der('sequence')),
    extension('keyUsage', SIGNS_DATA),
    extension('authorityKeyId', der('sequence', der('keyId', idOf(key)))),
    extension('subjectAltName', der('sequence', ...entries)),
  ]);
}
