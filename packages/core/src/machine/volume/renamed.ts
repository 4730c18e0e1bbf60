/** Lets volumes follow their mount points into a build with other paths. The host has refused the build if they must not. */

import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import { nextPlaceOf } from '../../model/volume/renamed-places.ts';
import { serves } from '../../model/volume/vm-data.ts';
import { aboutVm } from '../about.ts';
import type { Transaction } from '../state/transaction.ts';
import { declarationOf } from './declared.ts';

/** Stores the VM with each volume at its place in the installed build. */
export function updateMountPoints(tx: Transaction, vm: Vm): Vm {
  const places = vm.status.evaluated?.places ?? [];
  let next = vm;
  for (const volume of vmVolumes(vm)) {
    const place = nextPlaceOf(volume, vmVolumes(next), places);
    if (place === undefined || vm.volumeTransfer !== undefined) continue;
    // The former path has no data now, so it must not keep the VM on its host.
    const others = (next.dataPlaces ?? []).filter((one) => !serves(volume, one) && one.path !== place.path);
    const volumes = vmVolumes(next).map((one) => (one === volume ? { ...one, declared: declarationOf(place) } : one));
    next = { ...next, volumes, dataPlaces: [...others, place] };
    const message = `its build has ${place.path} instead of ${volume.declared?.path} at ${place.mountPoint}, and gets volume ${volume.name} there`;
    tx.event(aboutVm(vm.name), 'VolumeAttached', message);
  }
  return next === vm ? vm : tx.put(next);
}

/** Stores a VM without its `detachedPaths` once its guest has run. */
export function forgetDetached(tx: Transaction, vm: Vm): Vm {
  const { detachedPaths, ...rest } = vm;
  return detachedPaths === undefined || vm.status.pid === undefined ? vm : tx.put(rest);
}
