/** Keeps a host's own certificate over restarts. A browser accepts one exact certificate, and warns again about any other. */
import { type KeyObject, X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import { join } from 'node:path';
import { N3xError } from '@n3x/core/base/errors';
import { writeFileAtomically } from '../base/atomic-file.ts';
import { readFile } from '../base/disk.ts';
import { isCertifiable } from '../config/remote-keys.ts';

/** The file in the data directory. */
export const CERTIFICATE_FILE = 'tls-certificate.pem';

/** Whether a certificate is valid for a DNS name or an IP address. */
export function certifies(certificate: X509Certificate, name: string): boolean {
  if (!isCertifiable(name)) return false;
  return (isIP(name) === 0 ? certificate.checkHost(name) : certificate.checkIP(name)) !== undefined;
}

/** Undefined if the file is missing or damaged. It is then replaced. */
function read(directory: string): Promise<X509Certificate | undefined> {
  return readFile(join(directory, CERTIFICATE_FILE), 'utf8')
    .then((text) => new X509Certificate(text))
    .catch(() => undefined);
}

/** The stored certificate in PEM, if it has this key and these names. It may have further names unless `isExact`. */
export async function keptCertificate(
  directory: string,
  key: KeyObject,
  names: readonly string[],
  isExact: boolean,
): Promise<string | undefined> {
  const stored = await read(directory);
  if (!stored?.checkPrivateKey(key) || !stored.verify(stored.publicKey)) return undefined;
  if (isExact && stored.subjectAltName?.split(', ').length !== names.length) return undefined;
  return names.every((name) => certifies(stored, name)) ? stored.toString() : undefined;
}

/** Stores a certificate, unless it is the stored one. Rejects with `N3X_STORAGE`. */
export async function keepCertificate(directory: string, certificate: string): Promise<void> {
  if ((await read(directory))?.toString() === certificate) return;
  const path = join(directory, CERTIFICATE_FILE);
  try {
    await writeFileAtomically(path, certificate, 0o600);
  } catch (cause) {
    throw new N3xError('N3X_STORAGE', `cannot write ${path}, so browsers will warn again after a restart`, { cause });
  }
}
