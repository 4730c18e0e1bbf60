/**
 * Resolves folders whose file server may be dead. A call that has timed out keeps its thread, so repeated calls would
 * use up the disk limit of their share root, and block its other folders and pools.
 */
import { isWithin } from '@n3x/core/model/device/device-uses';
import { realpath, stat } from '../../base/disk.ts';
import { unlessMissing } from '../../base/files.ts';
import { Slots } from '../../base/slots.ts';

/** The running lookups, by path. */
const lookups = new Map<string, Promise<string | undefined>>();
/**
 * Limits the lookups outside all roots, which `disk.ts` does not limit. If a root is a link, its folders have such
 * paths.
 */
const OUTSIDE_ROOTS_SLOTS = new Slots(2);

async function resolveFolder(path: string): Promise<string | undefined> {
  const real = await unlessMissing(realpath(path), 'ENOTDIR', 'ELOOP');
  // Use `path` here, because `real` may lie outside the root, and would then escape its limit.
  return real !== undefined && (await stat(path)).isDirectory() ? real : undefined;
}

/**
 * Returns the real path of a folder, or undefined if it is not a folder. It may hang, but uses at most one thread for
 * each path.
 */
export function realFolder(path: string, roots: readonly string[]): Promise<string | undefined> {
  const start = () =>
    roots.some((root) => isWithin(path, root))
      ? resolveFolder(path)
      : OUTSIDE_ROOTS_SLOTS.run(() => resolveFolder(path));
  const running = lookups.get(path) ?? start().finally(() => lookups.delete(path));
  lookups.set(path, running);
  return running;
}
