/** What the installer leaves in the data directory of a new host: its key, its name and its join token. */

import { join } from 'node:path';
import { nameSchema } from '@n3x/core/model/names';
import { writeFileAtomically } from '../base/atomic-file.ts';
import { chmod, mkdir, rename } from '../base/disk.ts';
import { namesIn, readIfThere } from '../base/files.ts';
import { type Identity, writeIdentity } from './identity.ts';

const NAME_FILE = 'name';
const FORMER_PREFIX = 'former-';

/** The file with the token. It is of no use without the key beside it, or after the join. */
export function installedTokenFile(dataDir: string): string {
  return join(dataDir, 'join-token');
}

/**
 * The host's name from `host accept`, or undefined. It is needed because the configuration of a class is shared by many
 * hosts, and so has no name.
 */
export async function installedName(dataDir: string): Promise<string | undefined> {
  return nameSchema.safeParse((await readIfThere(join(dataDir, NAME_FILE)))?.trim()).data;
}

/** Moves the files of an earlier host into a folder `former-ID`. */
export async function moveFormerHostAside(dataDir: string, id: string): Promise<void> {
  for (const file of await namesIn(dataDir)) {
    if (file.startsWith(FORMER_PREFIX) || file === 'lost+found') continue;
    await mkdir(join(dataDir, FORMER_PREFIX + id), { recursive: true, mode: 0o700 });
    await rename(join(dataDir, file), join(dataDir, FORMER_PREFIX + id, file));
  }
}

/**
 * Writes the new host's identity, name and join token durably. The token comes last, so a host that has it has
 * everything.
 */
export async function writeInstalled(dataDir: string, identity: Identity, name: string, token: string): Promise<void> {
  await mkdir(dataDir, { recursive: true });
  await chmod(dataDir, 0o700);
  await writeIdentity(join(dataDir, 'identity.json'), identity);
  await writeFileAtomically(join(dataDir, NAME_FILE), `${name}\n`, 0o644);
  await writeFileAtomically(installedTokenFile(dataDir), `${token}\n`, 0o600);
}
