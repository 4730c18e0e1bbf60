/** The drives of a running QEMU (qemu-qmp-ref(7), `query-block` and `block_resize`). */

import { realpath } from '../../base/disk.ts';
import { exists } from '../../base/files.ts';
import { pathOf } from '../qmp/process-arguments.ts';
import type { Qmp } from '../qmp/qmp.ts';
import { endViews } from './disk-views.ts';
import { withControl } from './guest-pause.ts';
import type { RunningGuest } from './running-guests.ts';

/** The uid in the path of a volume's image, and in that of a copy (../storage/volumes/volume-places.ts). */
const OF_VOLUME = /\/(v\d+-\d+)(?:@\w+)?\/volume\.img$/;
const OF_COPY = /\/\.(v\d+-\d+)(?:@\w+)?\.copy\/volume\.img$/;

/** The path in QEMU's name for a drive's file. A drive with options, such as a size, has them all in that name. */
export function pathIn(file: string): string {
  return /^json:.*"filename": *"([^"]*)"/.exec(file)?.[1] ?? file;
}

/** The uid of the volume of a drive that has moved to another pool. QEMU goes on naming the copy that it has opened. */
export function movedVolume(file: string): string | undefined {
  return OF_COPY.exec(pathIn(file))?.[1];
}

/** Whether a drive has switched to a copy that is not the volume yet. Writes to it would be lost if QEMU ended. */
export async function isOnCopy(control: Qmp): Promise<boolean> {
  for (const { inserted } of await control.execute('query-block')) {
    if (inserted !== undefined && movedVolume(inserted.file) !== undefined && (await exists(pathIn(inserted.file))))
      return true;
  }
  return false;
}

/** The name of the drive that has an image, its name for that file, and the size that the guest sees. Undefined when there is none. */
export async function findDisk(
  control: Qmp,
  guest: Pick<RunningGuest, 'pid'>,
  image: string,
): Promise<{ readonly device: string; readonly file: string; readonly bytes: number } | undefined> {
  const target = await realpath(image);
  const uid = OF_VOLUME.exec(image)?.[1];
  for (const { device, inserted } of await control.execute('query-block')) {
    if (inserted === undefined) continue;
    // The runner knows the image by a link, whose name may be an earlier name of the volume.
    const file = await realpath(pathOf(guest.pid, pathIn(inserted.file))).catch(() => undefined);
    const hasMoved = uid !== undefined && movedVolume(inserted.file) === uid;
    if (file === target || hasMoved) return { device, file: inserted.file, bytes: inserted.image['virtual-size'] };
  }
  return undefined;
}

/** Shows the guest the size that its image has now. Guests of other hypervisors see it at their next start. */
export async function announceSize(guest: RunningGuest, image: string, bytes: number): Promise<void> {
  if (guest.hypervisor !== 'qemu') return;
  await withControl(guest, async (control) => {
    const disk = await findDisk(control, guest, image);
    if (disk === undefined) return;
    // A view may last for hours, and a guest with a full disk cannot wait. Its backup or replica begins again.
    await endViews(control);
    await control.execute('block_resize', { device: disk.device, size: bytes });
  });
}
