/** Finds the guests whose disks a merge cannot rename: QEMU knows a disk that has moved under it by its old uid alone. */
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import type { Belongings } from '@n3x/core/machine/merge/commands';
import { vmVolumes } from '@n3x/core/model/vm/vm';
import { movedVolume } from '../drivers/guests/guest-disks.ts';
import { hasDiskControl, withControl } from '../drivers/guests/guest-pause.ts';
import type { Guests, RunningGuest } from '../drivers/guests/running-guests.ts';

async function hasMovedDrive(guest: RunningGuest | undefined): Promise<boolean> {
  if (guest === undefined || !(await hasDiskControl(guest))) return false;
  const nodes = await withControl(guest, (control) => control.execute('query-named-block-nodes', { flat: true }));
  return nodes.some(({ file }) => movedVolume(file) !== undefined);
}

/** Rejects with `N3X_REFUSED` if one of these VMs has such a disk. */
export async function requireNoMovedDrives(guests: Guests, { host, objects }: Belongings): Promise<void> {
  for (const vm of objects) {
    if (vm.kind !== 'vm' || vmVolumes(vm).every(({ place }) => place?.move === undefined)) continue;
    if (!(await guests.hold(vm.name, hasMovedDrive))) continue;
    const why = `a volume of VM ${vm.name} has moved while it was running: run \`n3xctl vm restart ${vm.name}\``;
    throw new N3xError(ERROR_CODES.refused, `host ${host.name} cannot join yet: ${why}`);
  }
}
