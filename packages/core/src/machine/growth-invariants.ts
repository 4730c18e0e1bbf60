/**
 * Checks that a host's capacity also holds after it reports that a build needs more than expected. Works entry by entry
 * and remembers earlier reports. Used by tests and the simulator, like `checkStep`.
 */
import { hostCapacity } from '../model/host/host.ts';
import { isLeaving } from '../model/move/move.ts';
import type { ObjectChange } from '../model/object.ts';
import type { Vm, VmStatus } from '../model/vm/vm.ts';
import type { ClusterState } from './state/state.ts';

/** Remembers what the build of each VM needed so far. */
export class GrowthCheck {
  /** By VM name: the VM's uid and the resources it needs. */
  readonly #known = new Map<string, { readonly uid: string; readonly evaluated: VmStatus['evaluated'] }>();

  /** Violations by VMs that turned out to need more in this entry. `state` is the state after the entry. */
  step(state: ClusterState, changes: readonly ObjectChange[]): string[] {
    const judged: Vm[] = [];
    // One entry has the reports of one host. A VM that is left alone may grow after another has found room.
    const excused = { vcpu: 0, memoryMib: 0 };
    for (const { kind, name, object } of changes) {
      if (kind !== 'vm') continue;
      if (object?.kind !== 'vm') {
        this.#known.delete(name);
        continue;
      }
      const known = this.#known.get(name);
      const before = known?.uid === object.uid ? known.evaluated : undefined;
      const { evaluated } = object.status;
      this.#known.set(name, { uid: object.uid, evaluated });
      const vcpu = before?.vcpu ?? object.spec.vcpu;
      const memoryMib = before?.memoryMib ?? object.spec.memoryMib;
      if (evaluated === undefined || (evaluated.vcpu <= vcpu && evaluated.memoryMib <= memoryMib)) continue;
      // A leaving VM takes no more than before, and a released one nothing.
      if (isLeaving(object) || object.room === 'released') continue;
      if (object.deleting || object.status.pid !== undefined || object.status.bootedRunner !== undefined) {
        excused.vcpu += Math.max(0, evaluated.vcpu - vcpu);
        excused.memoryMib += Math.max(0, evaluated.memoryMib - memoryMib);
      } else judged.push(object);
    }
    const found: string[] = [];
    for (const vm of judged) this.#judge(state, vm, excused, found);
    return found;
  }

  #judge(state: ClusterState, vm: Vm, excused: NonNullable<VmStatus['evaluated']>, found: string[]): void {
    const host = state.host(vm.assignment?.hostId);
    if (host === undefined || (state.cluster?.commandFormat ?? 0) < 3) return;
    const capacity = hostCapacity(host);
    const load = state.load(host.id);
    if (load.vcpu - excused.vcpu <= capacity.vcpu && load.memoryMib - excused.memoryMib <= capacity.memoryMib) return;
    found.push(
      `${vm.name} needs more than requested but stays on ${host.name}, which then uses ${load.vcpu} of ${capacity.vcpu} vcpu and ${load.memoryMib} of ${capacity.memoryMib} MiB`,
    );
  }
}
