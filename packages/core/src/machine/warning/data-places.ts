/** Warnings about the disk images and shares that a guest's own configuration declares. */

import { formatSizeMib } from '../../model/quantity.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { hostBoundText } from '../../model/volume/data-place-text.ts';
import { busyProblem } from '../activity/busy.ts';
import type { ClusterState } from '../state/state.ts';
import { outgrownVolumes } from '../volume/declared.ts';
import { growRefusal } from '../volume/settings.ts';

/** Returns a warning if a VM is configured to fail over, but has data that binds it to its host. */
export function unprotectedProblem(vm: Vm): string | undefined {
  if (vm.dataPlaces === undefined || vm.volumeTransfer !== undefined || vm.spec.failover !== 'restart')
    return undefined;
  const whyBound = vm.status.evaluated && hostBoundText(vm);
  return whyBound && `it cannot fail over, because it ${whyBound}`;
}

/** Returns a warning if an image, or the file system in it, is smaller than the guest's configuration declares. */
export function notGrownProblem(state: ClusterState, vm: Vm): string | undefined {
  if (vm.dataPlaces === undefined || vm.deleting || vm.isolated === true) return undefined;
  const volumes = outgrownVolumes(vm).flatMap(({ volume, sizeMib }) => {
    // These end by themselves, and the next report grows the volume.
    if (!volume.created || busyProblem(state, vm, 'growth', vm.name) !== undefined) return [];
    const refusal = growRefusal(state, { volume, vm }, sizeMib);
    const why = refusal?.ok === false ? refusal.error.message : 'restart the VM';
    return `its image ${volume.declared?.path} has ${formatSizeMib(volume.sizeMib)} instead of ${formatSizeMib(sizeMib)}: ${why}`;
  });
  const places = vm.status.evaluated?.places ?? [];
  const others = places.flatMap(({ path, notGrown }) =>
    notGrown === undefined ? [] : `its image ${path} ${notGrown}`,
  );
  return [...volumes, ...others][0];
}
