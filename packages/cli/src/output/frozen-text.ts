/**
 * Helps to warn before a host shuts down: VMs that are frozen for lack of a lease are then killed without a clean
 * shutdown.
 */
import type { LocalStatus, VmView } from '@n3x/core/api/schemas';
import { FROZEN } from '@n3x/core/model/vm/frozen';

/** The start of a note that names such VMs. */
export const KILLED_FROZEN = 'these VMs are frozen or will be, for lack of a quorum, and are killed without a shutdown';

/** Whether the VM is frozen, or will be. `local` is the host that answered. */
export function freezesSoon(vm: VmView, local: LocalStatus, hasQuorum: boolean): boolean {
  if (vm.status.reason === FROZEN) return true;
  const runsAlone = local.runsAlone === true && vm.hostName === local.name;
  return !hasQuorum && !runsAlone && vm.power === 'running' && vm.failover === 'restart';
}
