/**
 * Keeps volumes with their mount points when a new build changes the host path behind a mount point. Where that is not
 * allowed, the host has already refused the build. A "place" is a disk image or share that the guest's own
 * configuration declares, and a volume "serves" the place whose data it holds.
 */

import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import { nextPlaceOf } from '../../model/volume/renamed-places.ts';
import { serves } from '../../model/volume/vm-data.ts';
import { aboutVm } from '../about.ts';
import type { Transaction } from '../state/transaction.ts';
import { declarationOf } from './declared.ts';

/** Reassigns each volume to the path that the installed build has for its mount point, and stores the VM. */
export function updateMountPoints(tx: Transaction, vm: Vm): Vm {
  const places = vm.status.evaluated?.places ?? [];
  let next = vm;
  for (const volume of vmVolumes(vm)) {
    const place = nextPlaceOf(volume, vmVolumes(next), places);
    if (place === undefined || vm.volumeTransfer !== undefined) continue;
    // The former path has no data now, so it must not keep the VM on its host.
    const others = (next.dataPlaces ?? []).filter((one) => !serves(volume, one) && one.path !== place.path);
    const volumes = vmVolumes(next).map((one) =>
      one === volume ? { ...one, declared: declarationOf(place, one.declared?.isShared) } : one,
    );
    next = { ...next, volumes, dataPlaces: [...others, place] };
    const message = `its build has ${place.path} instead of ${volume.declared?.path} at ${place.mountPoint}, and gets volume ${volume.name} there`;
    tx.event(aboutVm(vm.name), 'VolumeAttached', message);
  }
  return next === vm ? vm : tx.put(next);
}

/**
 * Clears a VM's `detachedPaths` once its guest has run, and stores the VM. They are the paths whose volumes were
 * detached, and at which the guest must not start with an empty image or share.
 */
export function forgetDetached(tx: Transaction, vm: Vm): Vm {
  const { detachedPaths, ...rest } = vm;
  return detachedPaths === undefined || vm.status.pid === undefined ? vm : tx.put(rest);
}
