/** Keeps files away from users other than their owner and group. */
import { unlessMissing } from './files.ts';
import { openRegular, unlessRefused } from './guarded-files.ts';

/** Mode of a new file that only its owner and group may use. */
export const CLOSED_MODE = 0o660;
const OTHERS = 0o007;

/**
 * Removes the permissions of "others" from a file. Ignores links, directories and missing files. With `uid`, also
 * ignores files with a different owner, because the VM may depend on those permissions to read them.
 */
export async function closeToOthers(path: string, uid?: number): Promise<void> {
  await using opened = await unlessRefused(unlessMissing(openRegular(path), 'EACCES'));
  if (opened === undefined) return;
  const { file, stats } = opened;
  if ((stats.mode & OTHERS) === 0 || (uid !== undefined && uid !== stats.uid)) return;
  await file.chmod(stats.mode & 0o777 & ~OTHERS);
}
