/**
 * Transfers a VM's directory from the VMs' user to root. microvm.nix and earlier builds of n3x give it to that user.
 * The VM may be running.
 *
 * A "guarded" directory belongs to root and has the sticky bit. An entry in it that the VMs' user owns counts as
 * "planted", and n3xd does not trust it.
 */
import { join } from 'node:path';
import { chmod, chown, lchown, lstat, readdir, stat } from '../../base/disk.ts';
import { unlessMissing } from '../../base/files.ts';
import { isOwnFile, STICKY } from '../../base/guarded-files.ts';
import type { Owner } from '../../base/owner.ts';

/**
 * The entries that root relies on, and that the VMs' user may own. A file that only later builds write need not be
 * listed.
 */
const TRUSTED_ENTRIES = [
  'current',
  'booted',
  'old',
  'source',
  'flake',
  'definition',
  'n3x.json',
  'n3x-host.json',
  'built.json',
  'cdroms.json',
  'killed.json',
  'live.json',
  'taps.json',
  'lease-lost',
  'switch',
  '.n3x-paused',
  '.n3x-frozen',
  '.n3x-copying',
  '.n3x-pool-full',
];

/**
 * Gives the directory and its {@link TRUSTED_ENTRIES} to root. The VM can still make and remove its own files. May be repeated.
 */
export async function guardDirectory(directory: string, owner: Owner): Promise<void> {
  const daemonUid = process.geteuid?.() ?? 0;
  // The entries come first: in a guarded directory, they would count as planted.
  for (const entry of TRUSTED_ENTRIES) await unlessMissing(lchown(join(directory, entry), daemonUid, -1));
  await takeDirectory(directory, owner);
  // The `microvm` command evaluates this flake as root.
  await takeFiles(join(directory, 'definition'), daemonUid);
}

/** Gives only the directory to root. Its entries keep their owners, so those of the VMs' user count as planted. */
export async function takeDirectory(directory: string, owner: Owner): Promise<void> {
  const daemonUid = process.geteuid?.() ?? 0;
  const found = await stat(directory);
  // An admin may run the unit of a VM as a separate user, and then the directory keeps its group. The signs of that are
  // a third user as owner, or root as owner with write access for a group other than root's.
  const hasOwnGroup = isOwnFile(found) ? found.gid !== 0 && (found.mode & 0o020) !== 0 : found.uid !== owner.uid;
  const gid = hasOwnGroup ? found.gid : owner.gid;
  // Full access for the owner and the group. Others keep at most their read and search permissions.
  const mode = (found.mode & 0o005) | 0o770 | STICKY;
  // chmod before chown, so that the VM can write all the time. chmod again afterwards, because the former owner may
  // have changed the mode in between.
  await chmod(directory, mode);
  await chown(directory, daemonUid, gid);
  await chmod(directory, mode);
}

/** Gives the VMs' user the sockets that a run as root has left, such as `microvm -r`. The next run must replace them. */
export async function handOverSockets(directory: string, owner: Owner | undefined): Promise<void> {
  if (owner === undefined) return;
  for (const entry of await readdir(directory, { withFileTypes: true })) {
    const path = join(directory, entry.name);
    const found = entry.isSocket() ? await unlessMissing(lstat(path)) : undefined;
    if (found?.isSocket() && isOwnFile(found) && found.nlink === 1) await unlessMissing(lchown(path, owner.uid, -1));
  }
}

/** Gives everything below a directory to `uid`. It skips directories that another user owns or can write to. */
async function takeFiles(directory: string, uid: number): Promise<void> {
  const found = await unlessMissing(lstat(directory));
  if (!found?.isDirectory() || !isOwnFile(found) || (found.mode & 0o022) !== 0) return;
  for (const name of await readdir(directory)) {
    await lchown(join(directory, name), uid, -1);
    await takeFiles(join(directory, name), uid);
  }
}
