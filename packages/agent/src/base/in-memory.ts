/** Detects file systems in memory, whose files are gone after a reboot. */
import { statfs } from './disk.ts';
import { unlessMissing } from './files.ts';

/** The numbers of tmpfs and ramfs in statfs(2). */
const IN_MEMORY: readonly number[] = [0x01021994, 0x858458f6];

/** Whether a path exists, and is on such a file system. */
export async function isInMemory(path: string): Promise<boolean> {
  return IN_MEMORY.includes((await unlessMissing(statfs(path)))?.type ?? 0);
}
