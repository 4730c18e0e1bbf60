/**
 * Looks at folders whose file server may be dead. A poll that has timed out keeps its thread, so repeated polls would use
 * up the limit of their root, and hold up its other folders and pools.
 */
import { isWithin } from '@n3x/core/model/device/device-uses';
import { realpath, stat } from '../../base/disk.ts';
import { unlessMissing } from '../../base/files.ts';
import { Slots } from '../../base/slots.ts';

/** The running polls, by path. */
const looks = new Map<string, Promise<string | undefined>>();
/** `disk.ts` limits only paths within a root. If a root is a link, its folders have other paths. */
const OUTSIDE = new Slots(2);

async function inspect(path: string): Promise<string | undefined> {
  const real = await unlessMissing(realpath(path), 'ENOTDIR', 'ELOOP');
  // With `real`, the call could escape the limit of the root.
  return real !== undefined && (await stat(path)).isDirectory() ? real : undefined;
}

/** The real path of a folder, or undefined if it is no folder. It may hang, but uses at most one thread for each path. */
export function realFolder(path: string, roots: readonly string[]): Promise<string | undefined> {
  const start = () => (roots.some((root) => isWithin(path, root)) ? inspect(path) : OUTSIDE.run(() => inspect(path)));
  const running = looks.get(path) ?? start().finally(() => looks.delete(path));
  looks.set(path, running);
  return running;
}
