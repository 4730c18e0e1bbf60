/**
 * Stores and rotates a host's own TLS keys, the current one and the next one. Both are in one file, so that a rotation
 * is one rename.
 */

import { createPrivateKey, generateKeyPairSync, type KeyObject, X509Certificate } from 'node:crypto';
import { join } from 'node:path';
import { N3xError } from '@n3x/core/base/errors';
import { anchorCertificate } from '@n3x/serve/certificate';
import { writeFileAtomically } from '../base/atomic-file.ts';
import { readFile } from '../base/disk.ts';
import { hasCode } from '../base/files.ts';

/** The file in the data directory. */
export const TLS_KEYS_FILE = 'tls-keys.pem';

interface TlsKey {
  readonly key: KeyObject;
  /** The key's CA certificate in PEM, which clients put in their CA files. */
  readonly anchor: string;
}

/** The key in use, and the key that will replace it. */
export type TlsKeys = readonly [current: TlsKey, next: TlsKey];

async function newKey(): Promise<TlsKey> {
  const { privateKey: key } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  return { key, anchor: await anchorCertificate(key) };
}

/** A private key in PEM. */
export function keyText(key: KeyObject): string {
  return key.export({ type: 'pkcs8', format: 'pem' }).toString();
}

function parseKey(text: string): TlsKey {
  const key = createPrivateKey(text);
  const anchor = new X509Certificate(text);
  if (!anchor.checkPrivateKey(key)) throw new Error('a key does not match its certificate');
  return { key, anchor: anchor.toString() };
}

async function read(path: string): Promise<TlsKeys | undefined> {
  try {
    const [current = '', next = ''] = (await readFile(path, 'utf8')).split('\n\n');
    return [parseKey(current), parseKey(next)];
  } catch (cause) {
    if (hasCode(cause, 'ENOENT')) return undefined;
    const message = `cannot read the TLS keys in ${path}: restore the file, or delete it to get new keys`;
    throw new N3xError('N3X_STORAGE', message, { cause });
  }
}

async function write(path: string, keys: TlsKeys): Promise<TlsKeys> {
  try {
    await writeFileAtomically(path, keys.map(({ key, anchor }) => keyText(key) + anchor).join('\n'), 0o600);
    return keys;
  } catch (cause) {
    throw new N3xError('N3X_STORAGE', `cannot write the TLS keys to ${path}`, { cause });
  }
}

/** The keys in a data directory. Creates them the first time. Rejects with `N3X_STORAGE`. */
export async function openTlsKeys(directory: string): Promise<TlsKeys> {
  const path = join(directory, TLS_KEYS_FILE);
  return (await read(path)) ?? (await write(path, [await newKey(), await newKey()]));
}

/** Puts the next key into use and creates its successor. Undefined if there are no keys. Rejects with `N3X_STORAGE`. */
export async function rotateTlsKeys(directory: string): Promise<TlsKeys | undefined> {
  const path = join(directory, TLS_KEYS_FILE);
  const keys = await read(path);
  return keys === undefined ? undefined : await write(path, [keys[1], await newKey()]);
}
