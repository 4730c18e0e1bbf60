/**
 * Rules for returning a VM to the host from which a failover took it when the host's lease ended. A return is not a new
 * placement: the VM's process may still be frozen there, and without the failover no cordon, label or reduced capacity
 * would have stopped it.
 */

import type { Host } from '../../model/host/host.ts';
import { formerEpoch } from '../../model/vm/frozen.ts';
import type { Vm } from '../../model/vm/vm.ts';
import type { Loads } from '../state/occupancy.ts';
import { isEmptied, type Misfit, misfits } from './fit.ts';

/** Like {@link misfits}, but without the rules that keep only new VMs away, if the VM returns to this host. */
export function misfitsOfReturn(vm: Vm, host: Host, loads: Loads): readonly Misfit[] {
  const allMisfits = misfits(vm, host, loads);
  // `takenFrom` is the assignment that the failover took from the VM, with the load that its host had then.
  const loadAtFailover = formerEpoch(vm, host.id) === undefined ? undefined : vm.takenFrom?.load;
  if (loadAtFailover === undefined) return allMisfits;
  const load = loads.of(host.id);
  return allMisfits.filter((misfit) => {
    switch (misfit.rule) {
      case 'cordoned':
        return isEmptied(host);
      case 'labels':
      case 'features':
        return false;
      // A lack of capacity counts only if the host would have more load than at the failover. That means that another
      // VM has taken this VM's share.
      case 'vcpu':
        return load.vcpu + misfit.needed > loadAtFailover.vcpu;
      case 'memory':
        return load.memoryMib + misfit.needed > loadAtFailover.memoryMib;
      default:
        return true;
    }
  });
}

/**
 * Whether the host was unreachable when it lost the VM, and is reachable again. A host that stayed reachable does not
 * count, because it might never get a lease.
 */
export function hasComeBack({ leaseEndedAtMs }: Vm, { reachable, reachableSinceMs }: Host): boolean {
  return reachable && leaseEndedAtMs !== undefined && reachableSinceMs >= leaseEndedAtMs;
}

/**
 * Sorts VMs into the order in which they must return. The VM that a host lost last comes first, so that each VM finds
 * the host with the load that it left behind.
 */
export function compareReturnOrder({ takenFrom: a }: Vm, { takenFrom: b }: Vm): number {
  return (a?.load?.memoryMib ?? 0) - (b?.load?.memoryMib ?? 0);
}
