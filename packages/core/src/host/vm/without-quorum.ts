/**
 * Decides which actions a host still runs for its VMs while it has no quorum. `loop/alone.ts` says when, and why that
 * is safe.
 */
import type { ClusterState } from '../../machine/state/state.ts';
import { vmVolumes } from '../../model/vm/vm.ts';
import type { DriverAction, ObservedVm } from '../../ports/driver.ts';

/**
 * Whether an action may run without a quorum. Mainly that is the restart of a VM that has run here: it either never
 * leaves this host, or the host still has a lease for it. A VM on a mirror waits, because the log decides which side
 * may write.
 */
export function needsNoQuorum(state: ClusterState, action: DriverAction, observed: readonly ObservedVm[]): boolean {
  // The guest has crashed already, and its process would block the restart.
  if (action.type === 'stop') return action.crashed !== undefined;
  // `keep` confirms a guest's switch to a new system. The log has decided it, and the guest's rollback timer does not
  // wait for a quorum.
  if (action.type === 'keep') return true;
  if (action.type !== 'start' || action.incoming !== undefined) return false;
  const vm = state.vm(action.vm.name);
  if (vm === undefined || vmVolumes(vm).some(({ mirror }) => mirror !== undefined)) return false;
  return observed.some(({ name, managed }) => name === vm.name && (managed?.startedGeneration ?? 0) > 0);
}
