/**
 * The return of a VM to the host that lost it with its lease. That is no new placement: its process may be frozen there, and
 * without the failover no cordon, label or smaller capacity would have ended it.
 */

import type { Host } from '../../model/host/host.ts';
import { formerEpoch } from '../../model/vm/frozen.ts';
import type { Vm } from '../../model/vm/vm.ts';
import type { Loads } from '../state/occupancy.ts';
import { type Misfit, misfits } from './fit.ts';

/** Whether a user has been told that the host is empty, or wants that at any price. */
function isEmptied({ drain }: Host): boolean {
  return drain?.mode === 'evacuate' || drain?.outcome === 'drained';
}

/** Like {@link misfits}, but without the rules that keep only new VMs away, if the VM returns to this host. */
export function misfitsOfReturn(vm: Vm, host: Host, loads: Loads): readonly Misfit[] {
  const against = misfits(vm, host, loads);
  const before = formerEpoch(vm, host.id) === undefined ? undefined : vm.takenFrom?.load;
  if (before === undefined) return against;
  const load = loads.of(host.id);
  return against.filter((misfit) => {
    switch (misfit.rule) {
      case 'cordoned':
        return isEmptied(host);
      case 'labels':
      case 'features':
        return false;
      // Unless another VM has got its room meanwhile.
      case 'vcpu':
        return load.vcpu + misfit.needed > before.vcpu;
      case 'memory':
        return load.memoryMib + misfit.needed > before.memoryMib;
      default:
        return true;
    }
  });
}

/** Whether the host was away when it lost the VM, and is back. One that was reachable then may never get a lease. */
export function hasComeBack({ leaseEndedAtMs }: Vm, { reachable, reachableSinceMs }: Host): boolean {
  return reachable && leaseEndedAtMs !== undefined && reachableSinceMs >= leaseEndedAtMs;
}

/** The order in which VMs must return. The last one that a host has lost comes first, so that each finds the load that it left. */
export function byReturn({ takenFrom: a }: Vm, { takenFrom: b }: Vm): number {
  return (a?.load?.memoryMib ?? 0) - (b?.load?.memoryMib ?? 0);
}
