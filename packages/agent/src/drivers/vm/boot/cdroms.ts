/** Puts images into the CD-ROM drives of a VM (qemu-qmp-ref(7), `blockdev-change-medium` and `eject`). */
import { describeError } from '@n3x/core/base/errors';
import type { Cdroms } from '@n3x/core/ports/driver';
import { cdromNames } from '@n3x/core/runner/qemu-arguments';
import { DriverFailure } from '../../../base/failure.ts';
import { discard, replaceLink } from '../../../base/guarded-files.ts';
import { withControl } from '../../guests/guest-pause.ts';
import { readCdroms, writeCdroms } from '../../microvm/cdroms-file.ts';
import type { Layout } from '../../microvm/layout.ts';
import type { VolumeDriver } from '../../storage/volume-driver.ts';

/**
 * Recorded for a drive while its image changes. It matches no image id, so a change that n3xd did not finish is
 * repeated.
 */
const CHANGING = '';

interface Host {
  readonly layout: Layout;
  readonly volumes: Pick<VolumeDriver, 'imagePath'>;
}

/** Points a drive's link at an image, or removes the link for an empty drive. */
async function linkImage({ layout, volumes }: Host, name: string, drive: number, image: string | null): Promise<void> {
  const path = layout.path(name, cdromNames(drive).link);
  await discard(path);
  if (image !== null) await replaceLink(path, await volumes.imagePath(image));
}

/** Links the CD-ROM images of a VM that is about to start. */
export async function loadCdroms(host: Host, name: string, cdroms: Cdroms): Promise<void> {
  for (const [drive, image] of cdroms.entries()) await linkImage(host, name, drive, image);
  await writeCdroms(host.layout, name, cdroms);
}

/**
 * Changes the CD-ROM images of a running VM, even if its guest has locked the tray. Rejects with a `DriverFailure` or a
 * system error.
 */
export async function changeCdroms(host: Host, name: string, pid: number, cdroms: Cdroms): Promise<void> {
  const before = await readCdroms(host.layout, name);
  const isUnchanged = (drive: number): boolean => cdroms[drive] === (before[drive] ?? null);
  await writeCdroms(
    host.layout,
    name,
    cdroms.map((image, drive) => (isUnchanged(drive) ? image : CHANGING)),
  );
  for (const [drive, image] of cdroms.entries()) {
    if (isUnchanged(drive)) continue;
    await linkImage(host, name, drive, image);
    const { id, link: filename } = cdromNames(drive);
    await withControl({ name, pid }, (control) =>
      image === null
        ? control.execute('eject', { id, force: true })
        : control.execute('blockdev-change-medium', { id, filename, format: 'raw', force: true }),
    ).catch((error: unknown) => {
      throw new DriverFailure('HostError', `QEMU did not change a CD-ROM of ${name}: ${describeError(error)}`, true);
    });
  }
  await writeCdroms(host.layout, name, cdroms);
}
