import { unlessMissing } from './files.ts';
import { openRegular, unlessRefused } from './guarded-files.ts';

/** Mode of a new file of this kind. */
export const CLOSED_MODE = 0o660;
const OTHERS = 0o007;

/**
 * Takes all rights of other users from a file. Ignores links, directories and missing files. With `uid`, also ignores
 * files of other users: the VM may need the rights of everybody to read them.
 */
export async function closeToOthers(path: string, uid?: number): Promise<void> {
  await using opened = await unlessRefused(unlessMissing(openRegular(path), 'EACCES'));
  if (opened === undefined) return;
  const { file, stats } = opened;
  if ((stats.mode & OTHERS) === 0 || (uid !== undefined && uid !== stats.uid)) return;
  await file.chmod(stats.mode & 0o777 & ~OTHERS);
}
