/** Works out from a VM's settings what happens to it when its host dies. */

import { formatSpan } from '@n3x/cli/sdk/texts/age';
import { type DataPlaces, volumesWaitText } from '@n3x/cli/sdk/texts/failover-text';
import type { VmView } from '@n3x/core/api/schemas';

/**
 * Returns the explanation for the page of a VM. A VM with replicas fails over automatically only within its limit for
 * lost data.
 */
export function ifHostDies(vm: DataPlaces & Pick<VmView, 'failover'>): string {
  const { maxLossSeconds } = vm.spec;
  if (maxLossSeconds !== undefined) {
    return `it continues from its replica, if that is at most ${formatSpan(maxLossSeconds * 1000)} old`;
  }
  // Data on the host can make the VM wait for that host even with `--failover restart`.
  return volumesWaitText(vm) ?? (vm.failover === 'restart' ? 'it restarts on another host' : 'it waits for the host');
}

/**
 * Whether the VM restarts on another host automatically. `--failover restart` alone is not enough for a VM with disks.
 */
export function isHighlyAvailable(vm: DataPlaces & Pick<VmView, 'failover'>): boolean {
  return vm.failover === 'restart' && volumesWaitText(vm) === undefined;
}
