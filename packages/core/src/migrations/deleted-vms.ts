/** Before command format 9, a detached volume knew only the name of its last VM, which a later VM may have. */
import { comesFrom } from '../model/volume/volume.ts';
import type { Records } from './records.ts';

/** Marks the volumes whose last VM is gone: no VM has its name, or only one that is younger than the detachment. */
export function markVolumesOfDeletedVms(records: Records): void {
  const createdAtMs = new Map([...records.state.vms()].map((vm) => [vm.name, vm.createdAtMs]));
  for (const volume of [...records.state.table('volume').all()]) {
    const isGone = volume.createdAtMs < (createdAtMs.get(volume.formerVm) ?? Number.POSITIVE_INFINITY);
    if (isGone && comesFrom(volume, volume.formerVm) && volume.deleting !== true)
      records.put({ ...volume, vmDeleted: true });
  }
}
