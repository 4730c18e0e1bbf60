/** Adds disks to a running QEMU (qemu-qmp-ref(7), `device_add`). */
import { describeError } from '@n3x/core/base/errors';
import type { DriverAction } from '@n3x/core/ports/driver';
import { lateDisk } from '@n3x/core/runner/qemu-arguments';
import { DriverFailure } from '../../../base/failure.ts';
import { findDisk } from '../../guests/guest-disks.ts';
import { withControl } from '../../guests/guest-pause.ts';
import { pathOf } from '../../qmp/process-arguments.ts';

/** Adds the drives and devices that the process lacks. Their images must be linked. Rejects with a `DriverFailure`. */
export async function plugDisks(
  { name, source, volumes }: Extract<DriverAction, { type: 'plug' }>,
  pid: number,
): Promise<void> {
  await withControl({ name, pid, hypervisor: 'qemu' }, async (control) => {
    const present = await control.execute('qom-list', { path: '/machine/peripheral' });
    for (const volume of volumes) {
      const { drive, devices } = lateDisk(source, volume);
      const missing = devices.filter(({ id }) => !present.some((one) => one.name === id));
      if (missing.length === 0) continue;
      if ((await findDisk(control, { pid }, pathOf(pid, `${volume.name}.img`))) === undefined) {
        // Unlike `blockdev-add`, this gives the drive the name by which copies and growth address it.
        const said = await control.human(`drive_add 0 ${drive}`);
        if (said !== 'OK') throw new Error(said);
      }
      for (const device of missing) await control.execute('device_add', device);
    }
  }).catch((error: unknown) => {
    const message = `QEMU did not take a new disk (${describeError(error)}): the guest gets it with \`n3xctl vm restart ${name}\``;
    throw new DriverFailure('HostError', message, true);
  });
}
