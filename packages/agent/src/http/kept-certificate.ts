/** Keeps a host's own certificate over restarts. A browser accepts one exact certificate, and warns again about any other. */
import { X509Certificate } from 'node:crypto';
import { join } from 'node:path';
import { N3xError } from '@n3x/core/base/errors';
import { writeFileAtomically } from '../base/atomic-file.ts';
import { readFile } from '../base/disk.ts';
import type { Credentials } from './credentials.ts';

/** The file in the data directory. */
export const CERTIFICATE_FILE = 'tls-certificate.pem';

function namesIn({ subjectAltName = '' }: X509Certificate): string {
  return subjectAltName.split(', ').sort().join();
}

/** Returns the stored certificate if it has the same key and names. Otherwise stores this one. Rejects with `N3X_STORAGE`. */
export async function keepCertificate(directory: string, credentials: Credentials): Promise<Credentials> {
  const path = join(directory, CERTIFICATE_FILE);
  // A missing or damaged file is replaced.
  const stored = await readFile(path, 'utf8')
    .then((text) => new X509Certificate(text))
    .catch(() => undefined);
  const fresh = new X509Certificate(credentials.cert);
  if (stored?.verify(fresh.publicKey) && namesIn(stored) === namesIn(fresh))
    return { ...credentials, cert: stored.toString() };
  try {
    await writeFileAtomically(path, credentials.cert, 0o600);
    return credentials;
  } catch (cause) {
    throw new N3xError('N3X_STORAGE', `cannot write ${path}, so browsers will warn again after a restart`, { cause });
  }
}
