/** Before command format 8, a VM's record did not say where its own Nix code keeps data, nor on which host. */
import type { Vm } from '../model/vm/vm.ts';
import { type DataPlace, UNKNOWN_PLACE } from '../model/volume/data-place.ts';
import { hasOwnCode, placesFromDiskCount, unsavedPlaces } from '../model/volume/vm-data.ts';
import type { Records } from './records.ts';

/** Undefined for a VM whose volumes are all its data. */
function placesOf(vm: Vm): DataPlace[] | undefined {
  const { evaluated, pid } = vm.status;
  // During an update, the count of disks may be that of another spec.
  if ((vm.revision?.state ?? 'ready') !== 'ready' && (evaluated?.disks ?? 0) > 0) return [UNKNOWN_PLACE];
  if (!hasOwnCode(vm.spec)) return undefined;
  const mayHaveRun = (evaluated ?? pid ?? vm.adoptedAt) !== undefined;
  return mayHaveRun ? placesFromDiskCount(vm) : [];
}

/** Gives such VMs their `dataPlaces`, and a `home` if they may have data outside their volumes. */
export function introducePlaces(records: Records): void {
  for (const vm of [...records.state.vms()]) {
    const dataPlaces = placesOf(vm);
    if (dataPlaces === undefined) continue;
    const listed = { ...vm, dataPlaces };
    const host = records.state.host((vm.assignment ?? vm.takenFrom)?.hostId);
    const isBound = host !== undefined && unsavedPlaces(listed).length > 0;
    records.put(isBound ? { ...listed, home: { hostId: host.id, host: host.name } } : listed);
  }
}
