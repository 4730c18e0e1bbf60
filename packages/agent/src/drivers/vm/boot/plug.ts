/** Adds disks to a running QEMU (qemu-qmp-ref(7), `device_add`). */
import { describeError } from '@n3x/core/base/errors';
import type { DriverAction } from '@n3x/core/ports/driver';
import { driveOptions, type VolumeSupport } from '@n3x/core/runner/io-arguments';
import { hotPlugDisk, IO_THREAD } from '@n3x/core/runner/qemu-arguments';
import { readFile } from '../../../base/disk.ts';
import { DriverFailure } from '../../../base/failure.ts';
import { findDisk } from '../../guests/guest-disks.ts';
import { withControl } from '../../guests/guest-pause.ts';
import { resolveProcessPath } from '../../qmp/process-arguments.ts';

/**
 * Adds the drives and devices that the process lacks. Their images must be linked in the VM's directory already.
 * `support` says which I/O options each image allows. Rejects with a `DriverFailure`.
 */
export async function plugDisks(
  { name, source, volumes }: Extract<DriverAction, { type: 'plug' }>,
  pid: number,
  support: readonly VolumeSupport[],
): Promise<void> {
  const hasIoThread = (await readFile(`/proc/${pid}/cmdline`, 'utf8')).includes(`\0iothread,id=${IO_THREAD}\0`);
  await withControl({ name, pid }, async (control) => {
    const present = await control.execute('qom-list', { path: '/machine/peripheral' });
    for (const volume of volumes) {
      const options = support.flatMap((one) => (one.name === volume.name ? driveOptions(source, one) : []));
      const { drive, devices } = hotPlugDisk(source, volume, { options, hasIoThread });
      const missing = devices.filter(({ id }) => !present.some((one) => one.name === id));
      if (missing.length === 0) continue;
      if ((await findDisk(control, { pid }, resolveProcessPath(pid, `${volume.name}.img`))) === undefined) {
        // Unlike `blockdev-add`, this gives the drive the name by which copies and growth address it.
        const reply = await control.runMonitorLine(`drive_add 0 ${drive}`);
        if (reply !== 'OK') throw new Error(reply);
      }
      for (const device of missing) await control.execute('device_add', device);
    }
  }).catch((error: unknown) => {
    const message = `QEMU did not take a new disk (${describeError(error)}): the guest gets it with \`n3xctl vm restart ${name}\``;
    throw new DriverFailure('HostError', message, true);
  });
}
