/** Provides the TLS certificate that a host presents: self-made, or issued by a CA and read from files. */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { createSecureContext } from 'node:tls';
import { N3xError } from '@n3x/core/base/errors';
import type { Endpoint } from '@n3x/core/model/host/endpoint';
import { pinOf, serverCertificate } from '@n3x/serve/certificate';
import { stat } from '../base/disk.ts';
import { readSmallText } from '../base/small-file.ts';
import type { RemoteConfig } from '../config/config.ts';
import { keptCertificate } from './kept-certificate.ts';
import { keyText, type TlsKeys } from './tls-keys.ts';

const FILE_BYTES_MAX = 65_536;

/**
 * A certificate with its key in PEM, and how clients recognise it: by `pins`, the hashes of the host's keys, or by the
 * CA `certificates` of those keys. Both are empty for a certificate from a CA.
 */
export interface Credentials extends Omit<Endpoint, 'urls'> {
  readonly cert: string;
  readonly key: string;
  /** The first certificate, if it is from a CA. */
  readonly issued?: X509Certificate;
  /** What the host's own certificate was chosen for, as JSON. Absent for one from a CA. */
  readonly chosenFor?: string;
}

/**
 * The host's own certificate for `names`: the one in `directory` if it fits, or else a new one. Unless `isExact`, it may
 * have further names. Returns `before` if nothing has changed.
 */
export async function ownCredentials(
  directory: string,
  keys: TlsKeys,
  wanted: { readonly names: readonly string[]; readonly isExact: boolean },
  before?: Credentials,
): Promise<Credentials> {
  const certificates = keys.map(({ anchor }) => anchor).join('');
  const chosenFor = JSON.stringify(wanted);
  if (before?.certificates === certificates && before.chosenFor === chosenFor) return before;
  const { names, isExact } = wanted;
  const [{ key }] = keys;
  const cert = (await keptCertificate(directory, key, names, isExact)) ?? (await serverCertificate(key, names));
  return { cert, key: keyText(key), pins: keys.map((one) => pinOf(one.key)), certificates, chosenFor };
}

/** Runs `work`, and turns any error into `N3X_CONFIG` with the message `problem`. */
async function orConfigError<T>(problem: string, work: () => T | Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (cause) {
    throw new N3xError('N3X_CONFIG', problem, { cause });
  }
}

function readPem(setting: string, path: string): Promise<string> {
  return orConfigError(`${setting}: cannot read ${path}`, async () => {
    const found = await stat(path);
    if (!found.isFile() || found.size > FILE_BYTES_MAX) throw new Error('it must be a file of at most 64 KiB');
    return await readSmallText(path);
  });
}

/** The certificate in the files. Returns `before` if nothing has changed. Rejects with `N3X_CONFIG`. */
export async function issuedCredentials(
  files: NonNullable<RemoteConfig['files']>,
  before?: Credentials,
): Promise<Credentials> {
  const cert = await readPem('api.certificate_file', files.certificate);
  const key = await readPem('api.key_file', files.key);
  if (before?.cert === cert && before.key === key) return before;
  const issued = await orConfigError(`api.certificate_file: ${files.certificate} must hold certificates in PEM`, () => {
    createSecureContext({ cert });
    return new X509Certificate(cert);
  });
  const privateKey = await orConfigError(
    `api.key_file: ${files.key} must hold a key in PEM, without a passphrase`,
    () => createPrivateKey(key),
  );
  if (!issued.checkPrivateKey(privateKey)) {
    throw new N3xError(
      'N3X_CONFIG',
      `api.key_file: ${files.key} is not the key of the first certificate in ${files.certificate}`,
    );
  }
  return { cert, key, issued, pins: [], certificates: '' };
}
