/** What needs a person among the images and shares of a guest's own configuration. */

import { formatSizeMib } from '../../model/quantity.ts';
import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import { boundText } from '../../model/volume/data-place-text.ts';

/** A share had no limit before it became a volume, so its user may not be watching its size. */
export function fullShareProblem(vm: Vm): string | undefined {
  const full = vmVolumes(vm).find(({ isNearlyFull }) => isNearlyFull);
  if (full === undefined) return undefined;
  const size = formatSizeMib(full.sizeMib);
  return `its share ${full.declared?.path} has nearly filled its ${size}: run \`n3xctl volume grow ${vm.name}/${full.name} +${size}\``;
}

/** For a VM whose user has asked for failovers that its data rules out. */
export function unprotectedProblem(vm: Vm): string | undefined {
  if (vm.dataPlaces === undefined || vm.volumeTransfer !== undefined || vm.spec.failover !== 'restart')
    return undefined;
  const bound = vm.status.evaluated && boundText(vm);
  return bound && `it cannot fail over, because it ${bound}`;
}
