/** The file with a host's private keys for secrets. It is an identity file of age, with the newest key first. */

import { join } from 'node:path';
import { N3xError } from '@n3x/core/base/errors';
import { writeFileAtomically } from '../base/atomic-file.ts';
import { readFile, rm } from '../base/disk.ts';
import { isMissing } from '../base/files.ts';
import { type AgeKey, parseKeys } from './cipher.ts';

const FILE = 'seal-keys.txt';

/** The keys in a data directory; empty before the first. Rejects with `N3X_STORAGE` or `N3X_CORRUPT`. */
export async function readSealKeys(dataDir: string): Promise<AgeKey[]> {
  const path = join(dataDir, FILE);
  const text = await readFile(path, 'utf8').catch((cause: unknown) => {
    if (isMissing(cause)) return undefined;
    throw new N3xError('N3X_STORAGE', `cannot read ${path}`, { cause });
  });
  if (text === undefined) return [];
  const keys = await parseKeys(text);
  if (keys.length > 0) return keys;
  throw new N3xError(
    'N3X_CORRUPT',
    `${path} is damaged: move it away, and the other servers give this host its secrets again`,
  );
}

/** Replaces the keys durably. Without keys it deletes the file. Rejects with `N3X_STORAGE`. */
export async function writeSealKeys(dataDir: string, keys: readonly AgeKey[]): Promise<void> {
  const path = join(dataDir, FILE);
  const text = keys.map(({ identity }) => `${identity}\n`).join('');
  try {
    await (keys.length === 0 ? rm(path, { force: true }) : writeFileAtomically(path, text, 0o600));
  } catch (cause) {
    throw new N3xError('N3X_STORAGE', `cannot write ${path}`, { cause });
  }
}
