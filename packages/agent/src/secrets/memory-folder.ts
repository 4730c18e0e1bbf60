/** Keeps decrypted secrets in a folder that is always in memory, and exists only while it has files. */
import { createHash } from 'node:crypto';
import type { Stats } from 'node:fs';
import { dirname, join } from 'node:path';
import { N3xError } from '@n3x/core/base/errors';
import { chmod, chown, lstat, mkdir, readdir, readFile, rename, rm, symlink, writeFile } from '../base/disk.ts';
import { exists, unlessMissing } from '../base/files.ts';
import { isInMemory } from '../base/in-memory.ts';
import type { Owner } from '../base/owner.ts';

const SHARED_MEMORY = '/dev/shm';

function isOwn(found: Stats | undefined): boolean {
  return found?.isDirectory() === true && found.uid === process.getuid?.();
}

/** One folder. Do not call its methods concurrently. */
export class MemoryFolder {
  readonly #path: string;

  /** If `path` is on a disk, it becomes a link to a folder in shared memory. */
  constructor(path: string) {
    this.#path = path;
  }

  /** The folder's real path: the given one if that is in memory, otherwise one in shared memory. */
  async #realPath(): Promise<string> {
    if (await isInMemory(dirname(this.#path))) return this.#path;
    return join(SHARED_MEMORY, `n3x-${createHash('sha256').update(this.#path).digest('hex').slice(0, 16)}`);
  }

  /** Whether the folder exists. Every user can create it in shared memory, so its owner is checked. */
  async #exists(directory: string): Promise<boolean> {
    const found = await unlessMissing(lstat(directory));
    if (found === undefined) return false;
    if (isOwn(found)) return true;
    throw new N3xError('N3X_STORAGE', `${directory} is not a directory of n3xd's user: remove it`);
  }

  /** Replaces a file in one step, unless it has this content already. Only its owner can read it. Returns its path. */
  async write(name: string, content: Buffer, owner?: Owner): Promise<string> {
    const directory = await this.#realPath();
    if (!(await isInMemory(dirname(directory)))) {
      throw new N3xError('N3X_STORAGE', `secrets are never written to a disk: mount a tmpfs at ${dirname(this.#path)}`);
    }
    if (!(await this.#exists(directory))) await mkdir(directory, 0o700);
    await chmod(directory, 0o711);
    if (directory !== this.#path && !(await exists(this.#path))) await symlink(directory, this.#path);
    const path = join(directory, name);
    const temporary = join(directory, '.new');
    if ((await unlessMissing(readFile(path)))?.equals(content) === true) return path;
    await rm(temporary, { force: true });
    await writeFile(temporary, content, { mode: 0o400, flag: 'wx' });
    if (owner !== undefined) await chown(temporary, owner.uid, owner.gid);
    await rename(temporary, path);
    return path;
  }

  /** Whether it has a file. */
  async has(name: string): Promise<boolean> {
    return await exists(join(await this.#realPath(), name));
  }

  /** The names of its files, sorted. Empty if the folder belongs to another user, which the next write reports. */
  async names(): Promise<string[]> {
    const directory = await this.#realPath();
    return isOwn(await unlessMissing(lstat(directory))) ? ((await unlessMissing(readdir(directory))) ?? []).sort() : [];
  }

  /** Removes all files but the wanted ones. */
  async keepOnly(isWanted: (name: string) => boolean): Promise<void> {
    const directory = await this.#realPath();
    if (!(await this.#exists(directory))) return;
    let isEmpty = true;
    for (const name of await readdir(directory)) {
      if (isWanted(name)) isEmpty = false;
      else await rm(join(directory, name), { force: true });
    }
    if (isEmpty) await rm(directory, { recursive: true });
  }
}

/** The folders of a host: the files for itself, one disk per VM, and the keys and logins that restic is using. */
export type ValueFolders = Readonly<Record<'files' | 'disks' | 'targets', MemoryFolder>>;

/** The folders of the host whose socket is in `runDir`. */
export function valueFolders(runDir: string): ValueFolders {
  return {
    files: new MemoryFolder(join(runDir, 'secrets')),
    disks: new MemoryFolder(join(runDir, 'vm-secrets')),
    targets: new MemoryFolder(join(runDir, 'backup-keys')),
  };
}

/** The folder with the copies that guests get in place of a host's files; see `guest-copies.ts`. */
export function guestCopiesFolder(runDir: string): string {
  return join(runDir, 'guest-secrets');
}

/** Removes all plain values of a host. Deleting `runDir` is not enough, because they may be in shared memory. */
export async function removeValues(runDir: string): Promise<void> {
  for (const folder of Object.values(valueFolders(runDir))) await folder.keepOnly(() => false);
}
