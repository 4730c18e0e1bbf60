/**
 * Images and console logs hold a guest's data. Only root, the user that the VMs run as, and its group may read them.
 */
import { chmod, lstat } from './disk.ts';
import { isMissing } from './files.ts';

/** Mode of a new file of this kind. */
export const CLOSED_MODE = 0o660;
const OTHERS = 0o007;

/**
 * Takes all rights of other users from a file. Ignores links, directories and missing files. With `uid`, also ignores
 * files of other users: the VM may need the rights of everybody to read them.
 */
export async function closeToOthers(path: string, uid?: number): Promise<void> {
  try {
    const found = await lstat(path);
    if (!found.isFile() || (found.mode & OTHERS) === 0 || (uid !== undefined && uid !== found.uid)) return;
    await chmod(path, found.mode & 0o7777 & ~OTHERS);
  } catch (error) {
    if (!isMissing(error)) throw error;
  }
}
