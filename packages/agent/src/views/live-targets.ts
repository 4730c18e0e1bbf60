/** Compares a VM with every host to which it might migrate live. That is too much work for a list of VMs. */

import type { VmView } from '@n3x/core/api/schemas';
import { liveObstacle } from '@n3x/core/machine/move/obstacles';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Host } from '@n3x/core/model/host/host';
import { qemuProblem } from '@n3x/core/model/host/qemu';
import { someNames } from '@n3x/core/model/placement/cpu-names';
import { bootOf, type Vm } from '@n3x/core/model/vm/vm';

/** Returns why the VM cannot migrate live to `host`. Undefined if it can. */
function obstacleAt(state: ClusterState, vm: Vm, host: Host): string | undefined {
  const boot = bootOf(vm.spec.source);
  const problem = boot && qemuProblem(host.facts?.qemu, boot, vm.identity);
  return problem === undefined ? liveObstacle(state, vm, host) : `${host.name} lacks ${problem.lacks}`;
}

/**
 * Lists the hosts to which the VM cannot migrate live, as fields of its view: `liveObstacle` if that is every other
 * host, `notLiveTo` if only some. Returns no fields if the VM itself cannot migrate live.
 */
export function liveTargets(state: ClusterState, vm: Vm): Pick<VmView, 'liveObstacle' | 'notLiveTo'> {
  if (liveObstacle(state, vm) !== undefined) return {};
  const others = [...state.hosts()].filter(({ id }) => id !== vm.assignment?.hostId);
  const unfitHosts = others.filter((host) => obstacleAt(state, vm, host) !== undefined);
  const why = unfitHosts[0] && obstacleAt(state, vm, unfitHosts[0]);
  if (why === undefined) return {};
  if (unfitHosts.length === others.length) return { liveObstacle: why };
  return { notLiveTo: `${someNames(unfitHosts.map(({ name }) => name))}, because ${why}` };
}
