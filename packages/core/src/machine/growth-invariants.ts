/**
 * A build may show that a VM needs more vCPUs or memory than its spec asked for. This checks, entry by entry, that such
 * a VM stays on its host only if it still fits. Used by tests and the simulator, like `checkStep`.
 */
import { hostCapacity } from '../model/host/host.ts';
import { isLeaving } from '../model/move/move.ts';
import type { ObjectChange } from '../model/object.ts';
import type { Vm, VmStatus } from '../model/vm/vm.ts';
import type { ClusterState } from './state/state.ts';

/** Remembers what the build of each VM needed so far. */
export class GrowthCheck {
  /** By VM name: the VM's uid, and the vCPUs and memory that its last build showed it to need (`evaluated`). */
  readonly #known = new Map<string, { readonly uid: string; readonly evaluated: VmStatus['evaluated'] }>();

  /** Returns a line for each VM that grew in this entry and no longer fits. `state` is the state after the entry. */
  step(state: ClusterState, changes: readonly ObjectChange[]): string[] {
    const mustFit: Vm[] = [];
    // A VM that is running or being deleted stays even if it no longer fits. One entry holds all reports of a host, so
    // such a VM may grow after another VM was found to fit. That growth must not count against the other VM.
    const allowedExcess = { vcpu: 0, memoryMib: 0 };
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
      // A VM that is moving away reserves no more than before, and a VM that has released its resources reserves
      // nothing.
      if (isLeaving(object) || object.room === 'released') continue;
      if (object.deleting || object.status.pid !== undefined || object.status.bootedRunner !== undefined) {
        allowedExcess.vcpu += Math.max(0, evaluated.vcpu - vcpu);
        allowedExcess.memoryMib += Math.max(0, evaluated.memoryMib - memoryMib);
      } else mustFit.push(object);
    }
    const violations: string[] = [];
    for (const vm of mustFit) this.#checkCapacity(state, vm, allowedExcess, violations);
    return violations;
  }

  #checkCapacity(
    state: ClusterState,
    vm: Vm,
    allowedExcess: NonNullable<VmStatus['evaluated']>,
    violations: string[],
  ): void {
    const host = state.host(vm.assignment?.hostId);
    if (host === undefined) return;
    const capacity = hostCapacity(host);
    const load = state.load(host.id);
    if (
      load.vcpu - allowedExcess.vcpu <= capacity.vcpu &&
      load.memoryMib - allowedExcess.memoryMib <= capacity.memoryMib
    )
      return;
    violations.push(
      `${vm.name} needs more than requested but stays on ${host.name}, which then uses ${load.vcpu} of ${capacity.vcpu} vcpu and ${load.memoryMib} of ${capacity.memoryMib} MiB`,
    );
  }
}
